// One cluster: its details and its parts, operations and events.

import { loadChoices } from './choices.js';
import { newestInCluster } from './classic.js';
import { kubeconfigAction, openChangeDialog, openHibernationDialog, openKeyRotationDialog, openUpgradeDialog } from './cluster-actions.js';
import { openDeleteDialog, openProtectionDialog } from './cluster-deletion.js';
import { CONTAINERS_MAX, containerCard } from './containers.js';
import { openConfirmDialog } from './dialog.js';
import { h } from './dom.js';
import { count, dateTime, duration, uncolored, words } from './format.js';
import { announce, keepFresh } from './live.js';
import { groupCard, openResizeDialog, resizable } from './node-groups.js';
import { clusterProblem } from './problems.js';
import { snapshotCard } from './snapshots.js';
import { addressLink, badge, button, chips, detailCard, emptyState, listCard, notice, problemNotice, relativeTime, statusBadge, table } from './widgets.js';
import { loadWorkloads, workloadCard } from './workloads.js';

/** @import { Cluster, ClusterNode, Container, Features, NodeGroup, Reader, Session, Template } from './api.js' */
/** @import { Choice } from './choices.js' */
/** @import { Snapshot } from './snapshots.js' */
/**
 * @typedef {{name: string, outcome: string, attempts: number, reason: string | null, begun_ms: number, ended_ms: number | null}} Step
 * @typedef {{operation: string, kind: string, state: string, reason: string | null, stuck: string | null, container: string | null,
 *   workload: string | null, nodegroup: string | null, accepted_ms: number, ended_ms: number | null, request_id: string, steps: Step[],
 *   roll: {paused: boolean, done: number, batch: string[], waiting: string[]} | null}} Operation
 * @typedef {{id: string, time: string, type: string, detail: string, reason: string | null, object: string, object_id: string, name: string,
 *   operation: string | null, outcome: string | null}} ClusterEvent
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
  /** @type {[Cluster, Features]} */
  const [cluster, features] = await Promise.all([reader.get(path), reader.get(`console/clusters/${uuid}`)]);
  /** @type {[Template | null, {nodegroups: NodeGroup[]} | null, {nodes: ClusterNode[]} | null, {operations: Operation[]} | null]} */
  const [template, groups, nodes, operations] = await Promise.all([
    reader.getIfAllowed(`v1/clustertemplates/${cluster.cluster_template_id}`),
    reader.getIfAllowed(`${path}/nodegroups`),
    reader.getIfAllowed(`${path}/nodes?limit=${NODES_MAX}`),
    reader.getIfAllowed(`${path}/operations?limit=${OPERATIONS_MAX}`),
  ]);
  /** @type {[{snapshots: Snapshot[]} | null, {containers: Container[]} | null]} */
  const [snapshots, containers] = await Promise.all([
    features.has_snapshots ? reader.getIfAllowed(`${path}/snapshots`) : null,
    features.coe === 'kubernetes' ? null : reader.getIfAllowed(newestInCluster('containers', uuid, CONTAINERS_MAX)),
  ]);
  const workloads = ['kubernetes', 'mesos'].includes(features.coe) && (await loadWorkloads(reader, uuid));
  const parts = { workloads, groups: groups?.nodegroups, nodes: nodes?.nodes, snapshots: snapshots?.snapshots, containers: containers?.containers };
  return { cluster, features, template, ...parts, operations: operations?.operations, events: await loadEvents(reader, path, knownEvents) };
}

/** @typedef {Awaited<ReturnType<typeof loadCluster>>} ClusterData */

/**
 * @param {Operation} operation the cluster's latest
 * @param {Session['allowed']} allowed
 */
function operationButtons({ operation, kind, state, roll }, allowed) {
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
 * @param {ClusterData} data
 * @param {Session['allowed']} allowed
 * @param {Session['allowed']} inProject
 */
function heading({ cluster, features, groups, operations, containers, workloads }, allowed, inProject) {
  const parts = [...(containers ?? []), ...(workloads || []).flatMap(({ rows }) => rows)];
  const failing = parts.filter((part) => part.problem).length;
  const hasFailure = failing > 0 || clusterProblem(cluster) !== null;
  const latest = operations?.find((operation) => !operation.container && !operation.workload);
  const health = (cluster.health_status ?? 'UNKNOWN') === 'UNKNOWN' ? 'HEALTH_UNKNOWN' : cluster.health_status;
  const [kubeconfig, sized] = [kubeconfigAction(cluster, features, allowed), resizable(groups ?? [], features)];
  return h('div', { class: 'heading' },
    h('div', { class: 'title' }, h('h1', {}, cluster.name || cluster.uuid), statusBadge(cluster.status, hasFailure),
      cluster.hibernation ? badge('neutral', words(cluster.hibernation)) : statusBadge(health, hasFailure),
      failing > 0 && badge('bad', `${count(failing, containers ? 'container' : 'workload')} failing`),
      features.is_protected && badge('neutral', 'Protected')),
    h('div', { class: 'buttons' },
      latest && operationButtons(latest, allowed),
      kubeconfig && button('Download kubeconfig', kubeconfig),
      inProject['cluster:resize'] && sized.length > 0 && button('Resize', () => openResizeDialog(cluster, sized)),
      allowed['cluster:update'] && features.can_change && button('Change', () => openChangeDialog(cluster)),
      allowed['cluster:upgrade'] && features.can_upgrade && button('Upgrade', () => openUpgradeDialog(cluster, features)),
      inProject['cluster:resize'] && features.can_hibernate && button('Hibernate', () => openHibernationDialog(cluster, 'Hibernate')),
      inProject['cluster:resize'] && features.can_wake && button('Wake', () => openHibernationDialog(cluster, 'Wake'), { style: 'primary' }),
      inProject['certificate:rotate_ca'] && features.can_rotate_keys && button('Rotate keys', () => openKeyRotationDialog(cluster)),
      allowed['cluster:update'] && features.can_protect &&
        button(features.is_protected ? 'Unprotect' : 'Protect', () => openProtectionDialog(cluster, !features.is_protected)),
      allowed['cluster:delete'] && !features.is_protected && cluster.status !== 'DELETE_IN_PROGRESS' &&
        button('Delete', () => openDeleteDialog(cluster, features), { style: 'caution' })));
}

/** @param {ClusterData} data */
function details({ cluster, features, template }) {
  return detailCard([
    ['Template', template?.name ?? cluster.cluster_template_id],
    ['Engine', [features.coe, cluster.coe_version].filter(Boolean).join(' ')],
    ['Driver', features.driver],
    ['API address', cluster.api_address && h('code', {}, addressLink(cluster.api_address))],
    ['Created', dateTime(cluster.created_at)],
    ['ID', h('code', {}, cluster.uuid)],
    ['Project', h('code', {}, cluster.project_id)],
    ['Creator', h('code', {}, cluster.user_id)],
    ['Labels', chips(cluster.labels)],
    ['Health checks', chips(cluster.health_status_reason)],
  ]);
}

/** @param {ClusterNode[]} nodes */
function nodeSummary(nodes) {
  return nodes.length > 0 && `${nodes.filter((node) => node.ready).length} of ${nodes.length === NODES_MAX ? 'the first ' : ''}${nodes.length} ready`;
}

/** @param {ClusterNode[]} nodes */
function nodeTable(nodes) {
  return table(nodes.toSorted((a, b) => Number(a.ready) - Number(b.ready)), (node) => node.uuid, [
    ['Name', (node) => node.name],
    ['Group', (node) => node.nodegroup ?? node.role],
    ['Address', (node) => node.address && h('code', {}, node.address)],
    ['State', (node) => (node.ready ? badge('good', 'Ready') : badge('warn', 'Not ready'))],
  ]);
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

/**
 * @param {Operation} operation
 * @param {string} [subject]
 */
function operationRow({ operation, kind, state, reason, stuck, accepted_ms, ended_ms, request_id, steps }, subject) {
  const timing = h('span', { class: 'muted' }, relativeTime(accepted_ms), ended_ms !== null && ` · took ${duration(ended_ms - accepted_ms)}`);
  return h('details', { class: 'operation', 'data-key': operation },
    h('summary', {}, h('b', {}, words(kind)), subject && h('code', { class: 'chip name' }, subject), statusBadge(state), stuck !== null && badge('warn', 'Stuck'), timing),
    [stuck, reason].map((text) => text !== null && h('p', {}, text)),
    steps.length > 0 && table([...steps.entries()], ([position]) => position, [
      ['Step', ([, step]) => [h('code', {}, step.name), step.reason !== null && h('p', { class: 'muted' }, step.reason)]],
      ['Outcome', ([, step]) => statusBadge(step.outcome)],
      ['Attempts', ([, step]) => step.attempts],
      ['Took', ([, step]) => (step.ended_ms === null ? null : duration(step.ended_ms - step.begun_ms))],
    ]),
    request_id !== '' && h('p', { class: 'muted' }, 'Request ', h('code', {}, request_id)));
}

/**
 * An operation's row has its steps, and their events would push the warnings out of view.
 * @param {ClusterEvent} event
 */
function isRoutine({ type, reason, outcome }) {
  return ['operation.step.begun', 'operation.step.ended'].includes(type) && !reason && outcome !== 'failure';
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
  return table(events.filter((event) => !isRoutine(event)).toReversed(), (event) => event.id, [
    ['Time', (event) => h('time', {}, dateTime(event.time))],
    ['Event', (event) => h('div', { class: 'subject event' }, h('code', { class: 'term' }, event.type), severityBadge(event))],
    ['Object', ({ object, object_id, operation, name, detail }) =>
      (object === 'operation' && subjects.get(operation ?? '')) || name || (detail.startsWith('cluster.') && cluster.name) || object_id],
    ['Detail', ({ detail, reason }) => uncolored(reason && !detail.includes(reason) ? `${detail}: ${reason}` : detail)],
  ]);
}

/**
 * @param {ClusterData} data
 * @param {Choice[]} flavors
 * @param {Session} session
 */
function view(data, flavors, { allowed, project_id }) {
  const { cluster, features, nodes, operations, events } = data;
  // As in Magnum, even an administrator resizes only the clusters of its own project. The same holds for their parts.
  const inProject = cluster.project_id === project_id ? allowed : {};
  const [problem, subjects] = [clusterProblem(cluster), operationSubjects(data)];
  const progress = cluster.status.endsWith('IN_PROGRESS') && cluster.status_reason;
  const eventRemark = events?.complete === false ? 'Still reading newer events' : events?.latest.length === EVENTS_MAX && `The latest ${EVENTS_MAX}`;
  return [
    heading(data, allowed, inProject),
    h('div', { class: 'problem stack' }, problem && problemNotice(problem), progress ? notice('warn', progress) : null),
    details(data),
    features.coe !== 'kubernetes' && containerCard(data, inProject),
    data.workloads && workloadCard(data.workloads),
    features.has_own_nodes && groupCard({ ...data, nodes: nodes?.length === NODES_MAX ? undefined : nodes }, flavors, inProject),
    features.has_snapshots && snapshotCard(data, inProject),
    h('div', { class: 'columns' },
      listCard('Nodes', nodes, nodes && nodeSummary(nodes), nodeTable),
      listCard('Operations', operations, operations?.length === OPERATIONS_MAX && `The latest ${OPERATIONS_MAX}`, (all) =>
        h('div', { class: 'scroll' }, all.map((operation) => operationRow(operation, subjects.get(operation.operation)))))),
    listCard('Events', events?.latest, eventRemark, (all) => eventTable(all, subjects, cluster)),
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
  /** @type {Choice[] | undefined} */
  let flavors;
  /** Nova is asked once, and the page does not wait for it. Without its answer, only the capacity is missing. */
  async function loadFlavors() {
    flavors = [];
    flavors = await loadChoices('flavors').then(({ choices }) => choices, () => []);
    if (flavors.length > 0) announce();
  }
  void keepFresh(content, signal, {
    async load(reader) {
      const data = await loadCluster(reader, uuid, events);
      events = data.events?.latest ?? [];
      if (data.features.has_servers && !flavors) void loadFlavors();
      document.title = `${data.cluster.name} · Jeroboam`;
      return data;
    },
    view: (data) => view(data, flavors ?? [], session),
    relevant: (change) => change.cluster === uuid,
    missing: emptyState('No such cluster', 'It has been deleted, or it belongs to another project.'),
  });
  return { content: [h('a', { class: 'back', href: '#/clusters' }, 'All clusters'), content] };
}
