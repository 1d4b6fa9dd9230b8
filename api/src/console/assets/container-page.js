// One container: its details and actions, its logs, a terminal, and a form that runs single commands.

import { ApiError, ENGINE_TIMEOUT_MS, createWriter, request } from './api.js';
import { readContainer } from './classic.js';
import { openEditDialog, portList, stateBadge } from './containers.js';
import { accepted, openConfirmDialog, requestForm } from './dialog.js';
import { h } from './dom.js';
import { dateTime } from './format.js';
import { textField } from './inputs.js';
import { keepFresh } from './live.js';
import { logCard, outputBox, outputLines } from './logs.js';
import { terminalCard } from './terminal.js';
import { button, card, clusterHref, detailCard, emptyState, problemNotice, toast } from './widgets.js';

/** @import { Features, Reader, Session } from './api.js' */
/** @typedef {{container: ReturnType<typeof readContainer>, features: Features | null, clusterName: string}} ContainerData */

const LOG_POLL_MS = 3000;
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
 * @param {ContainerData | undefined} known an earlier load; of its features only the COE is used, which never changes
 * @returns {Promise<ContainerData>}
 */
async function load(reader, uuid, known) {
  const container = readContainer(await reader.get(`v1/containers/${uuid}`));
  /** @type {Features | null} */
  const features = known?.features ?? await reader.getIfAllowed(`console/clusters/${container.cluster}`);
  const clusterName = known?.clusterName ?? (await reader.getIfAllowed(`v1/clusters/${container.cluster}`))?.name ?? '';
  return { container, features, clusterName };
}

/**
 * Names the data that is deleted with a container.
 * @param {ContainerData['container']} container
 */
function losses({ volumes = [] }) {
  const own = volumes.filter(({ name, id }) => !name && !id).map(({ mount_path }) => `its volume ${mount_path}`);
  return `This deletes the container, with the data in ${[...own, 'its file system and any volume that its image declares'].join(', ')}.`;
}

/**
 * Every value is masked, because a name does not tell whether it is a secret.
 * @param {Record<string, string> | null} environment
 */
function maskedVariables(environment) {
  return Object.entries(environment ?? {}).map(([name, value]) => h('details', { class: 'masked', 'data-key': name },
    h('summary', { title: 'Show or hide the value' }, h('code', {}, `${name}=`, h('span', { 'aria-hidden': 'true' }, '••••••'))),
    h('code', { class: 'chip' }, value)));
}

/**
 * @param {ContainerData} data
 * @param {Session['allowed']} allowed
 * @param {ReturnType<typeof createWriter>} write
 */
function view({ container, features, clusterName }, allowed, write) {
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
    title: `Delete ${name}`, action: 'Delete', danger: true, text: losses(container), method: 'DELETE', path,
    done: () => (location.hash = clusterHref(container.cluster)),
  });
  const rollBack = () => openConfirmDialog({
    title: `Roll back ${name}`, action: 'Roll back', text: 'This restores the settings from before its last update.', method: 'POST', path: `${path}/rollback`,
  });
  return [
    h('a', { class: 'back', href: clusterHref(container.cluster) }, `Cluster ${clusterName || container.cluster}`),
    h('div', { class: 'heading' },
      h('div', { class: 'title' }, h('h1', {}, name), stateBadge(container)),
      h('div', { class: 'buttons' },
        possible.map(([label, action]) => button(label, () => act(label, action))),
        allowed['container:update'] && features?.coe !== 'mesos' && button('Edit', () => openEditDialog(container)),
        allowed['container:update'] && Boolean(container.rollout?.failure) && button('Roll back', rollBack),
        allowed['container:delete'] && button('Delete', remove, { style: 'caution' }))),
    h('div', { class: 'problem' }, container.problem && problemNotice(container.problem)),
    detailCard([
      ['Image', h('code', {}, container.image)],
      ['Command', container.command && h('code', {}, container.command)],
      ['Memory', container.memory],
      ['Reason', container.status_reason],
      ['Exit status', container.exit_code?.toString()],
      ['Health', container.health],
      ['Replicas', container.replicas && `${container.running_replicas} of ${container.replicas} running`],
      ['Ports', container.ports && portList(container)],
      ['Volumes', container.volumes?.map(({ name, mount_path, size, read_only }) =>
        h('code', { class: 'chip' }, [name, mount_path, read_only && 'ro'].filter(Boolean).join(':'), size && `,size=${size}`))],
      ['Restart policy', container.restart_policy],
      ['Created', dateTime(container.created_at)],
      ['ID', h('code', {}, container.uuid)],
      ['Environment', maskedVariables(container.environment)],
    ]),
  ];
}

/** @param {string} uuid */
function commandCard(uuid) {
  const [history, input] = [h('div', { class: 'stack', role: 'log' }), textField('Command', 'command', { required: true }, 'It runs once, without input and without a shell.')];
  // Without an idempotency key, because a user who sends a command again means to run it again.
  const form = requestForm([input], [h('button', { class: 'primary' }, 'Run')], async ({ command = '' }) => {
    const { output, exit_code, truncated, bytes_replaced } = await request('PUT', `v1/containers/${uuid}/execute`, { body: { command }, timeoutMs: ENGINE_TIMEOUT_MS });
    const remarks = [truncated && 'the output was cut', bytes_replaced && 'bytes that are not text were replaced', exit_code !== 0 && `exit status ${exit_code ?? 'unknown'}`];
    const status = remarks.filter(Boolean).map((remark) => `\n[${remark}]`).join('');
    history.append(outputBox(`Output of ${command}`, await outputLines(`$ ${command}\n${output.trimEnd()}${status}`)));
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
  const [logs, terminal] = [logCard(uuid, signal), terminalCard(uuid, signal)];
  terminal.hidden = commands.hidden = true;
  /** @type {ContainerData | undefined} */
  let known;
  void keepFresh(content, signal, {
    async load(reader) {
      const data = await load(reader, uuid, known).catch((error) => {
        if (error instanceof ApiError && [403, 404].includes(error.status)) logs.refresh(null);
        throw error;
      });
      known = data;
      logs.refresh(allowed['container:logs'] && data.features?.coe !== 'mesos' ? data.container : null);
      terminal.hidden = commands.hidden = !(allowed['container:execute'] && data.container.status === 'Running' && data.features?.coe !== 'mesos');
      document.title = `${data.container.name} · Jeroboam`;
      return data;
    },
    view: (data) => view(data, allowed, write),
    relevant: (change) => change.object === 'container',
    intervalMs: LOG_POLL_MS,
    missing: emptyState('No such container', 'It has been deleted, or it belongs to another project.'),
  });
  return { content: [content, logs.element, terminal, commands] };
}
