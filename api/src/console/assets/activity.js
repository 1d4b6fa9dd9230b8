// A cluster's operations, each as one row with its progress, and its events.

import { meter } from './charts.js';
import { openConfirmDialog } from './dialog.js';
import { h } from './dom.js';
import { count, dateTime, duration, uncolored, words } from './format.js';
import { badge, button, card, listCard, relativeTime, statusBadge, table } from './widgets.js';

/** @import { Cluster, Reader, Session } from './api.js' */
/** @import { ClusterData } from './cluster-page.js' */
/**
 * @typedef {{name: string, outcome: string, attempts: number, reason: string | null, begun_ms: number, ended_ms: number | null}} Step
 * @typedef {{operation: string, kind: string, state: string, reason: string | null, stuck: string | null, container: string | null,
 *   workload: string | null, nodegroup: string | null, accepted_ms: number, ended_ms: number | null, request_id: string, steps: Step[],
 *   roll: {paused: boolean, done: number, batch: string[], waiting: string[]} | null}} Operation
 * @typedef {{id: string, time: string, type: string, detail: string, reason: string | null, object: string, object_id: string, name: string,
 *   operation: string | null, outcome: string | null}} ClusterEvent
 */

export const OPERATIONS_MAX = 20;
const EVENTS_MAX = 100;
const EVENT_PAGES_MAX = 10;
const RETRYABLE = ['FAILED', 'CANCELLED', 'UNKNOWN'];

/**
 * Adds the newer events to `known`, and keeps the latest. The API lists them from the oldest, so a long history takes several refreshes.
 * @param {Reader} reader
 * @param {string} path
 * @param {ClusterEvent[]} known
 * @returns {Promise<{latest: ClusterEvent[], complete: boolean} | null>}
 */
export async function loadEvents(reader, path, known) {
  let latest = known;
  for (let page = 0; page < EVENT_PAGES_MAX; page += 1) {
    const response = await reader.getIfAllowed(`${path}/events?after=${latest.at(-1)?.id ?? 0}`);
    if (!response) return null;
    latest = [...latest, ...response.events].slice(-EVENTS_MAX);
    if (!response.next) return { latest, complete: true };
  }
  return { latest, complete: false };
}

/**
 * @param {Operation} operation the cluster's latest
 * @param {Session['allowed']} allowed
 */
export function operationButtons({ operation, kind, state, roll }, allowed) {
  /** @type {(action: string, text: string, style?: string) => Node} */
  const offer = (action, text, style) => button(action, () => openConfirmDialog({
    title: `${action}: ${words(kind).toLowerCase()}`, action, text, method: 'POST', path: `v1/operations/${operation}/${action === 'Abort' ? 'cancel' : action.toLowerCase()}`,
  }), { style });
  const isOpen = state === 'OPEN';
  return [
    allowed['operation:retry'] && RETRYABLE.includes(state) && offer('Retry', 'This starts a new operation with the same request.', 'primary'),
    allowed['operation:pause'] && isOpen && roll?.paused === true && offer('Resume', 'The next batch of nodes starts.', 'primary'),
    allowed['operation:pause'] && isOpen && roll?.paused === false && roll.waiting.length > 0 && offer('Pause', 'The running batch of nodes ends, and no other starts.'),
    allowed['operation:cancel'] && isOpen && kind !== 'cluster.delete' && offer('Abort', 'The operation fails. Its finished steps are not undone.'),
  ];
}

/**
 * Returns the name of each operation's object, by the operation's ID. Only the events still have the name of a deleted object.
 * @param {ClusterData} data
 */
function operationSubjects({ operations = [], containers = [], groups = [], events }) {
  const names = new Map(events?.latest.map((event) => [event.object_id, event.name]));
  for (const { uuid, name } of [...containers, ...groups]) names.set(uuid, name ?? '');
  return new Map(operations.map(({ operation, container, workload, nodegroup, roll }) => {
    const id = container ?? workload ?? nodegroup;
    return [operation, [id && (names.get(id) || id), roll?.batch.join(', ')].filter(Boolean).join(': ')];
  }));
}

/** @param {Operation} operation one that is open */
function progress({ roll, steps }) {
  const total = roll ? roll.done + roll.batch.length + roll.waiting.length : 0;
  if (roll && total > 0) return meter(`${roll.done} of ${count(total, 'node')}${roll.paused ? ', paused' : ''}`, roll.done, total);
  const step = steps.at(-1);
  return h('span', {}, step ? `Step ${steps.length}: ${words(step.name).toLowerCase()}` : 'Waiting for its turn');
}

/**
 * @param {ClusterData} data
 * @param {Operation[]} operations
 */
function operationRows(data, operations) {
  const subjects = operationSubjects(data);
  return h('div', { class: 'scroll' }, operations.map((row) => {
    const { operation, kind, state, reason, stuck, accepted_ms, ended_ms, request_id, steps } = row;
    const subject = subjects.get(operation);
    const events = data.events?.latest.filter((event) => event.operation === operation) ?? [];
    const timing = h('span', { class: 'muted' }, relativeTime(accepted_ms), ended_ms !== null && ` · took ${duration(ended_ms - accepted_ms)}`);
    return h('details', { class: 'operation', 'data-key': operation },
      h('summary', {}, h('b', {}, words(kind)), subject && h('code', { class: 'chip name' }, subject), statusBadge(state),
        stuck !== null && badge('warn', 'Stuck'), state === 'OPEN' && progress(row), timing),
      [stuck, reason].map((text) => text !== null && h('p', {}, text)),
      steps.length > 0 && table([...steps.entries()], ([position]) => position, [
        ['Step', ([, step]) => [h('code', {}, step.name), step.reason !== null && h('p', { class: 'muted' }, step.reason)]],
        ['Outcome', ([, step]) => statusBadge(step.outcome)],
        ['Attempts', ([, step]) => step.attempts],
        ['Took', ([, step]) => (step.ended_ms === null ? null : duration(step.ended_ms - step.begun_ms))],
      ]),
      events.length > 0 && eventTable(events, subjects, data.cluster),
      request_id !== '' && h('p', { class: 'muted' }, 'Request ', h('code', {}, request_id)));
  }));
}

/** @param {ClusterData} data */
export function openOperationCard(data) {
  const open = data.operations?.filter(({ state }) => state === 'OPEN') ?? [];
  return open.length > 0 && card('In progress', null, operationRows(data, open));
}

/** @param {ClusterData} data */
export function operationCard(data) {
  const remark = data.operations?.length === OPERATIONS_MAX && `The latest ${OPERATIONS_MAX}`;
  return listCard('Operations', data.operations, remark, (all) => operationRows(data, all));
}

/** @param {ClusterEvent} event */
function severityBadge({ type, outcome, detail, reason }) {
  if (outcome === 'failure' || detail === 'Error') return badge('bad', 'Failure');
  // An observation has a reason only if something is wrong.
  const isWarning = /\.(warning|expiring|stuck)$/.test(type) || (type.endsWith('.observed') && (Boolean(reason) || detail === 'not ready'));
  return isWarning && badge('warn', 'Warning');
}

/**
 * @param {ClusterEvent[]} events
 * @param {Map<string, string>} subjects by operation
 * @param {Cluster} cluster
 */
function eventTable(events, subjects, cluster) {
  return table(events.toReversed(), (event) => event.id, [
    ['Time', (event) => h('time', {}, dateTime(event.time))],
    ['Event', (event) => h('div', { class: 'subject event' }, h('code', { class: 'term' }, event.type), severityBadge(event))],
    ['Object', ({ object, object_id, operation, name, detail }) =>
      (object === 'operation' && subjects.get(operation ?? '')) || name || (detail.startsWith('cluster.') && cluster.name) || object_id],
    ['Detail', ({ detail, reason }) => h('p', {}, uncolored(reason && !detail.includes(reason) ? `${detail}: ${reason}` : detail))],
  ]);
}

/**
 * Shows the warnings and failures. All other events are folded, because they would push those out of view.
 * @param {ClusterData} data
 */
export function eventCard(data) {
  const { cluster, events } = data;
  const subjects = operationSubjects(data);
  const remark = events?.complete === false ? 'Still reading newer events' : events?.latest.length === EVENTS_MAX && `The latest ${EVENTS_MAX}`;
  return listCard('Events', events?.latest, remark, (all) => {
    const notable = all.filter(severityBadge);
    return [
      notable.length > 0 ? eventTable(notable, subjects, cluster) : h('p', { class: 'none' }, 'No warnings or failures.'),
      h('details', { class: 'operation', 'data-key': 'raw' }, h('summary', {}, 'All events'), eventTable(all, subjects, cluster)),
    ];
  });
}
