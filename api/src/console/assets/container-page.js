// One container: its details and actions, its logs, a terminal, and a form that runs single commands.

import { ENGINE_TIMEOUT_MS, createWriter, request } from './api.js';
import { readContainer } from './classic.js';
import { portList } from './containers.js';
import { accepted, openConfirmDialog, requestForm } from './dialog.js';
import { h } from './dom.js';
import { dateTime, errorText } from './format.js';
import { textField } from './inputs.js';
import { keepFresh } from './live.js';
import { terminalCard } from './terminal.js';
import { button, card, chips, clusterHref, detailCard, emptyState, statusBadge, toast } from './widgets.js';

/** @import { Features, Reader, Session } from './api.js' */
/** @typedef {{container: ReturnType<typeof readContainer>, features: Features | null, logs: {output?: string, problem?: string} | null}} ContainerData */

const LOG_POLL_MS = 3000;
const LOG_LINES = 500;
const OUTPUT_MAX = 100_000;
const COMMANDS_MAX = 50;

/** @type {[label: string, action: string, statuses: string[]][]} */
const ACTIONS = [
  ['Start', 'start', ['Stopped', 'Error']],
  ['Stop', 'stop', ['Running']],
  ['Restart', 'reboot', ['Running']],
  ['Pause', 'pause', ['Running']],
  ['Continue', 'unpause', ['Paused']],
];

/**
 * @param {Reader} reader
 * @param {string} uuid
 * @param {Session['allowed']} allowed
 * @param {Features | null} known those of an earlier load; only the COE is used, which never changes
 * @returns {Promise<ContainerData>}
 */
async function load(reader, uuid, allowed, known) {
  const container = readContainer(await reader.get(`v1/containers/${uuid}`));
  /** @type {Features | null} */
  const features = known ?? await reader.getIfAllowed(`console/clusters/${container.cluster}`);
  // Not through the reader: an unreachable engine says nothing about the quorum, and must not hide the rest of the page.
  const logs = () => request('GET', `v1/containers/${uuid}/logs?tail=${LOG_LINES}`, { signal: reader.signal }).catch((error) => ({ problem: errorText(error) }));
  return { container, features, logs: allowed['container:logs'] && features?.coe !== 'mesos' ? await logs() : null };
}

/**
 * Shows the end of a program's output, and stays at its end until the user scrolls up.
 * @param {string} label
 * @param {string} text
 */
function outputBox(label, text) {
  return h('div', { class: 'output', role: 'group', 'aria-label': label, tabindex: 0 }, h('pre', {}, text.length > OUTPUT_MAX ? `…${text.slice(-OUTPUT_MAX)}` : text));
}

/**
 * @param {ContainerData} data
 * @param {Session['allowed']} allowed
 * @param {ReturnType<typeof createWriter>} write
 */
function view({ container, features, logs }, allowed, write) {
  const [path, name] = [`v1/containers/${container.uuid}`, container.name || container.uuid];
  const possible = ACTIONS.filter(([, action, statuses]) =>
    allowed[`container:${action}`] && statuses.includes(container.status) && (action !== 'pause' || features?.coe === 'swarm'));
  /** @type {(label: string, action: string) => Promise<void>} */
  const act = async (label, action) => {
    toast(`${label} ${name}: waiting for the engine.`, 'busy');
    await write('PUT', `${path}/${action}`);
    accepted(`${label} ${name}: accepted.`);
  };
  const remove = () => openConfirmDialog({
    title: `Delete ${name}`, action: 'Delete', danger: true, text: 'This deletes the container and its own volumes.', method: 'DELETE', path,
    done: () => (location.hash = clusterHref(container.cluster)),
  });
  return [
    h('a', { class: 'back', href: clusterHref(container.cluster) }, 'Its cluster'),
    h('div', { class: 'heading' },
      h('div', { class: 'title' }, h('h1', {}, name), statusBadge(container.status)),
      h('div', { class: 'buttons' },
        possible.map(([label, action]) => button(label, () => act(label, action))),
        allowed['container:delete'] && button('Delete', remove, { style: 'caution' }))),
    detailCard([
      ['Image', h('code', {}, container.image)],
      ['Command', container.command && h('code', {}, container.command)],
      ['Memory', container.memory],
      ['Reason', container.status_reason],
      ['Exit status', container.exit_code?.toString()],
      ['Health', container.health],
      ['Replicas', container.replicas && `${container.running_replicas} of ${container.replicas} running`],
      ['Ports', container.ports && portList(container)],
      ['Restart policy', container.restart_policy],
      ['Created', dateTime(container.created_at)],
      ['ID', h('code', {}, container.uuid)],
      ['Environment', chips(container.environment)],
    ]),
    logs && card('Logs', null, logs.output ? outputBox('Output', logs.output) : h('p', { class: 'none' }, logs.problem ?? 'No output yet.')),
  ];
}

/** @param {string} uuid */
function commandCard(uuid) {
  const [history, input] = [h('div', { class: 'stack', role: 'log' }), textField('Command', 'command', { required: true }, 'It runs once, without input and without a shell.')];
  // Without an idempotency key, because a user who sends a command again means to run it again.
  const form = requestForm([input], [h('button', { class: 'primary' }, 'Run')], async ({ command = '' }) => {
    const { output, exit_code } = await request('PUT', `v1/containers/${uuid}/execute`, { body: { command }, timeoutMs: ENGINE_TIMEOUT_MS });
    const status = exit_code === 0 ? '' : `\n[exit status ${exit_code ?? 'unknown'}]`;
    history.append(outputBox(`Output of ${command}`, `$ ${command}\n${output.trimEnd()}${status}`));
    if (history.childElementCount > COMMANDS_MAX) history.firstElementChild?.remove();
    form.reset();
    form.scrollIntoView({ block: 'nearest' });
  });
  return card('Run a command', null, h('div', { class: 'stack padded' }, history, form));
}

/**
 * @param {string} uuid
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function containerPage(uuid, { allowed }, signal) {
  const [content, commands, write] = [h('div', { class: 'stack' }), commandCard(uuid), createWriter(ENGINE_TIMEOUT_MS)];
  // Outside the refreshed content, which would lose the user's input.
  const terminal = terminalCard(uuid, signal);
  terminal.hidden = commands.hidden = true;
  /** @type {Features | null} */
  let features = null;
  void keepFresh(content, signal, {
    async load(reader) {
      const data = await load(reader, uuid, allowed, features);
      features = data.features;
      terminal.hidden = commands.hidden = !(allowed['container:execute'] && data.container.status === 'Running' && data.features?.coe !== 'mesos');
      document.title = `${data.container.name} · Jeroboam`;
      return data;
    },
    view: (data) => view(data, allowed, write),
    relevant: (change) => change.object === 'container',
    intervalMs: LOG_POLL_MS,
    missing: emptyState('No such container', 'It has been deleted, or it belongs to another project.'),
  });
  return { content: [content, terminal, commands] };
}
