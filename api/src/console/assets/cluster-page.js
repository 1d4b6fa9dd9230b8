// One cluster: its details, nodes, operations and events.

import { downloadKubeconfig, openDeleteDialog, openResizeDialog, openRetryDialog } from './cluster-actions.js';
import { h } from './dom.js';
import { dateTime, duration, words } from './format.js';
import { keepFresh } from './live.js';
import { badge, card, emptyState, notice, relativeTime, statusBadge, table } from './widgets.js';

/** @import { Cluster, NodeGroup, Reader, Session, Template } from './api.js' */
/** @import { Child } from './dom.js' */
/**
 * @typedef {{uuid: string, name: string | null, address: string | null, nodegroup: string | null, role: string, ready: boolean}} ClusterNode
 * @typedef {{name: string, outcome: string, attempts: number, reason: string | null, begun_ms: number, ended_ms: number | null}} Step
 * @typedef {{operation: string, kind: string, state: string, reason: string | null, stuck: string | null, container: string | null,
 *   workload: string | null, accepted_ms: number, ended_ms: number | null, request_id: string, steps: Step[]}} Operation
 * @typedef {{id: string, time: string, type: string, detail: string, reason: string | null}} ClusterEvent
 */

const NODES_MAX = 500;
const OPERATIONS_MAX = 20;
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
async function loadEvents(reader, path, known) {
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
 * @param {Reader} reader
 * @param {string} uuid
 * @param {ClusterEvent[]} knownEvents
 */
async function loadCluster(reader, uuid, knownEvents) {
  const path = `v1/clusters/${uuid}`;
  /** @type {Cluster} */
  const cluster = await reader.get(path);
  /** @type {[Template | null, {nodegroups: NodeGroup[]} | null, {nodes: ClusterNode[]} | null, {operations: Operation[]} | null]} */
  const [template, groups, nodes, operations] = await Promise.all([
    reader.getIfAllowed(`v1/clustertemplates/${cluster.cluster_template_id}`),
    reader.getIfAllowed(`${path}/nodegroups`),
    reader.getIfAllowed(`${path}/nodes?limit=${NODES_MAX}`),
    reader.getIfAllowed(`${path}/operations?limit=${OPERATIONS_MAX}`),
  ]);
  const events = await loadEvents(reader, path, knownEvents);
  return { cluster, template, groups: groups?.nodegroups, nodes: nodes?.nodes, operations: operations?.operations, events };
}

/** @typedef {Awaited<ReturnType<typeof loadCluster>>} ClusterData */

/**
 * @param {ClusterData} data
 * @param {Session} session
 */
function heading({ cluster, template, groups, operations }, { allowed, project_id }) {
  // Only the cluster's latest operation can be retried.
  const latest = operations?.find((operation) => !operation.container && !operation.workload);
  /** @type {(label: string, onclick: () => unknown, style?: string) => Node} */
  const button = (label, onclick, style) => h('button', { onclick, class: style, 'data-key': label }, label);
  const hasKubeconfig = cluster.api_address !== null && (template?.coe ?? 'kubernetes') === 'kubernetes';
  const health = (cluster.health_status ?? 'UNKNOWN') === 'UNKNOWN' ? 'HEALTH_UNKNOWN' : cluster.health_status;
  // As in Magnum, even an administrator resizes only the clusters of its own project.
  const resizable = groups && cluster.project_id === project_id;
  return h('div', { class: 'heading' },
    h('div', { class: 'title' }, h('h1', {}, cluster.name || cluster.uuid), statusBadge(cluster.status), statusBadge(health)),
    h('div', { class: 'buttons' },
      allowed['operation:retry'] && latest && RETRYABLE.includes(latest.state) && button('Retry', () => openRetryDialog(latest), 'primary'),
      allowed['certificate:create'] && hasKubeconfig && button('Download kubeconfig', () => downloadKubeconfig(cluster)),
      allowed['cluster:resize'] && resizable && button('Resize', () => openResizeDialog(cluster, groups)),
      allowed['cluster:delete'] && button('Delete', () => openDeleteDialog(cluster), 'caution')));
}

/** @param {ClusterData} data */
function details({ cluster, template }) {
  /** @param {Record<string, string>} map */
  const pairs = (map) => Object.entries(map).map(([key, value]) => h('code', { class: 'chip' }, `${key}=${value}`));
  /** @type {[string, Child | Child[]][]} */
  const rows = [
    ['Template', template?.name ?? cluster.cluster_template_id],
    ['Engine', [template?.coe, cluster.coe_version].filter(Boolean).join(' ')],
    ['API address', cluster.api_address && h('code', {}, cluster.api_address)],
    ['Created', dateTime(cluster.created_at)],
    ['ID', h('code', {}, cluster.uuid)],
    ['Project', h('code', {}, cluster.project_id)],
    ['Creator', h('code', {}, cluster.user_id)],
    ['Labels', pairs(cluster.labels)],
    ['Health checks', pairs(cluster.health_status_reason)],
  ];
  const given = rows.filter(([, value]) => (Array.isArray(value) ? value.length > 0 : value));
  return card('Details', null, h('dl', { class: 'details' }, given.map(([term, value]) => h('div', {}, h('dt', {}, term), h('dd', {}, value)))));
}

/**
 * @template Row
 * @param {string} title
 * @param {Row[] | undefined} rows undefined if the policy hides them
 * @param {string | false} remark
 * @param {(rows: Row[]) => Child | Child[]} content
 */
function listCard(title, rows, remark, content) {
  const reason = rows ? `No ${title.toLowerCase()}.` : 'The policy does not let you see these.';
  return card(title, remark, rows?.length ? content(rows) : h('p', { class: 'none' }, reason));
}

/** @param {NodeGroup[]} groups */
function groupTable(groups) {
  return table(groups, (group) => group.uuid, [
    ['Name', (group) => group.name],
    ['Role', (group) => group.role],
    ['Nodes', (group) => group.node_count],
    ['Flavor', (group) => group.flavor_id],
    ['Status', (group) => statusBadge(group.status)],
  ]);
}

/** @param {ClusterNode[]} nodes */
function nodeTable(nodes) {
  return table(nodes, (node) => node.uuid, [
    ['Name', (node) => node.name],
    ['Group', (node) => node.nodegroup ?? node.role],
    ['Address', (node) => node.address && h('code', {}, node.address)],
    ['State', (node) => (node.ready ? badge('good', 'Ready') : badge('warn', 'Not ready'))],
  ]);
}

/** @param {Operation} operation */
function operationRow({ operation, kind, state, reason, stuck, accepted_ms, ended_ms, request_id, steps }) {
  const timing = h('span', { class: 'muted' }, relativeTime(accepted_ms), ended_ms !== null && ` · took ${duration(ended_ms - accepted_ms)}`);
  return h('details', { class: 'operation', 'data-key': operation },
    h('summary', {}, h('b', {}, words(kind)), statusBadge(state), stuck !== null && badge('warn', 'Stuck'), timing),
    [stuck, reason].map((text) => text !== null && h('p', {}, text)),
    steps.length > 0 && table([...steps.entries()], ([position]) => position, [
      ['Step', ([, step]) => [h('code', {}, step.name), step.reason !== null && h('p', { class: 'muted' }, step.reason)]],
      ['Outcome', ([, step]) => statusBadge(step.outcome)],
      ['Attempts', ([, step]) => step.attempts],
      ['Took', ([, step]) => (step.ended_ms === null ? null : duration(step.ended_ms - step.begun_ms))],
    ]),
    request_id !== '' && h('p', { class: 'muted' }, 'Request ', h('code', {}, request_id)));
}

/** @param {ClusterEvent[]} events */
function eventTable(events) {
  return table(events.toReversed(), (event) => event.id, [
    ['Time', (event) => h('time', {}, dateTime(event.time))],
    ['Event', (event) => h('code', { class: 'term' }, event.type)],
    ['Detail', ({ detail, reason }) => (reason && !detail.includes(reason) ? `${detail}: ${reason}` : detail)],
  ]);
}

/**
 * @param {ClusterData} data
 * @param {Session} session
 */
function view(data, session) {
  const { cluster, groups, nodes, operations, events } = data;
  const problem = !cluster.status.endsWith('COMPLETE') && cluster.status_reason;
  const eventRemark = events?.complete === false ? 'Still reading newer events' : events?.latest.length === EVENTS_MAX && `The latest ${EVENTS_MAX}`;
  return [
    heading(data, session),
    h('div', { class: 'problem' }, problem ? notice(cluster.status.endsWith('FAILED') ? 'bad' : 'warn', problem) : null),
    details(data),
    h('div', { class: 'columns' },
      h('div', { class: 'stack' },
        listCard('Node groups', groups, false, groupTable),
        listCard('Nodes', nodes, nodes?.length === NODES_MAX && `The first ${NODES_MAX}`, nodeTable)),
      listCard('Operations', operations, operations?.length === OPERATIONS_MAX && `The latest ${OPERATIONS_MAX}`, (all) => all.map(operationRow))),
    listCard('Events', events?.latest, eventRemark, eventTable),
  ];
}

/**
 * @param {string} uuid
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function clusterPage(uuid, session, signal) {
  const content = h('div', { class: 'stack cluster' });
  /** @type {ClusterEvent[]} */
  let events = [];
  void keepFresh(content, signal, {
    async load(reader) {
      const data = await loadCluster(reader, uuid, events);
      events = data.events?.latest ?? [];
      document.title = `${data.cluster.name} · Jeroboam`;
      return data;
    },
    view: (data) => view(data, session),
    relevant: (change) => change.cluster === uuid,
    missing: emptyState('No such cluster', 'It has been deleted, or it belongs to another project.'),
  });
  return { content: [h('a', { class: 'back', href: '#/clusters' }, 'All clusters'), content] };
}
