// One cluster: its heading with the actions, and its tabs.

import { OPERATIONS_MAX, eventCard, loadEvents, operationButtons, operationCard } from './activity.js';
import { loadOutlines } from './api.js';
import { loadChoices } from './choices.js';
import { newestInCluster } from './classic.js';
import { kubeconfigAction, openChangeDialog, openHibernationDialog, openKeyRotationDialog, openUpgradeDialog } from './cluster-actions.js';
import { openDeleteDialog, openProtectionDialog } from './cluster-deletion.js';
import { summaryTab } from './cluster-summary.js';
import { CONTAINERS_MAX } from './containers.js';
import { h } from './dom.js';
import { count, words } from './format.js';
import { InspectionLoader, failingCard } from './inspection.js';
import { keepFresh } from './live.js';
import { openResizeDialog, resizable } from './node-groups.js';
import { NODES_MAX, nodeCard } from './nodes.js';
import { clusterProblem, failingBadge } from './problems.js';
import { snapshotCard } from './snapshots.js';
import { badge, button, clusterHref, drawPage, emptyState, statusBadge } from './widgets.js';
import { loadWorkloads, workloadCard } from './workloads.js';

/** @import { ClusterEvent, Operation } from './activity.js' */
/** @import { Cluster, ClusterNode, Container, Features, NodeGroup, Reader, Session, Template } from './api.js' */
/** @import { Choice } from './choices.js' */
/** @import { Child } from './dom.js' */
/** @import { Rights } from './remedies.js' */
/** @import { Snapshot } from './snapshots.js' */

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
  const outline = (await loadOutlines(reader, [uuid])).get(uuid);
  return { cluster, features, template, outline, ...parts, operations: operations?.operations, events: await loadEvents(reader, path, knownEvents) };
}

/** @typedef {Awaited<ReturnType<typeof loadCluster>> & {inspection?: import('./inspection.js').InspectionState}} ClusterData */

/**
 * An inspection is newer than the finding, and has the number.
 * @param {ClusterData} data
 */
function failingParts({ cluster, outline, inspection }) {
  const found = inspection?.found;
  if (found?.failing_count) return badge('bad', `${count(found.failing_count, 'workload')} failing`);
  return failingBadge(found ? { ...cluster, findings: [] } : cluster, outline);
}

/**
 * @param {ClusterData} data
 * @param {Rights} rights
 */
function heading(data, { allowed, inProject }) {
  const { cluster, features, groups, operations } = data;
  const failing = failingParts(data);
  const hasFailure = Boolean(failing) || clusterProblem(cluster) !== null;
  const latest = operations?.find((operation) => !operation.container && !operation.workload);
  const health = (cluster.health_status ?? 'UNKNOWN') === 'UNKNOWN' ? 'HEALTH_UNKNOWN' : cluster.health_status;
  const kubeconfig = kubeconfigAction(cluster, features, allowed);
  const sized = resizable(groups ?? [], features);
  return h('div', { class: 'heading' },
    h('div', { class: 'title' }, h('h1', {}, cluster.name || cluster.uuid), statusBadge(cluster.status, hasFailure),
      cluster.hibernation ? badge('neutral', words(cluster.hibernation)) : statusBadge(health, hasFailure),
      failing,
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

/**
 * @param {ClusterData} data
 * @param {Choice[]} flavors
 * @param {Session} session
 * @param {string} wantedTab
 */
function view(data, flavors, { allowed, project_id }, wantedTab) {
  const { cluster, features, workloads, inspection } = data;
  // As in Magnum, even an administrator resizes only the clusters of its own project. The same holds for their parts.
  const rights = { allowed, inProject: cluster.project_id === project_id ? allowed : {} };
  /** @type {Record<string, false | (() => (Child | undefined)[])>} */
  const contents = {
    summary: () => summaryTab(data, flavors, rights),
    workloads: workloads && (() => [inspection && failingCard(inspection), workloadCard(workloads)]),
    nodes: () => [nodeCard(data, rights.inProject)],
    snapshots: features.has_snapshots && (() => [snapshotCard(data, rights.inProject)]),
    activity: () => [operationCard(data), eventCard(data)],
  };
  const tabs = Object.keys(contents).filter((name) => contents[name]);
  const tab = tabs.includes(wantedTab) ? wantedTab : 'summary';
  const content = contents[tab];
  return [
    heading(data, rights),
    h('nav', { class: 'tabs', 'aria-label': 'Tabs' },
      tabs.map((name) => h('a', { href: clusterHref(cluster.uuid, name), 'aria-current': name === tab && 'page', 'data-key': name }, words(name)))),
    h('div', { class: 'stack', 'data-key': tab }, content && content()),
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
  const inspector = new InspectionLoader();
  /** @type {ClusterData | undefined} */
  let last;
  /** @type {Choice[] | undefined} */
  let flavors;
  let tab = '';
  /** @param {ClusterData} data */
  const draw = (data) => view({ ...data, inspection: data.features.has_inspection ? inspector.state : undefined }, flavors ?? [], session, tab);
  /** Shows another tab, or a part that was read beside the page, without reading the rest again. */
  function redraw() {
    const shown = content.querySelector(':scope > .stack:not(:empty)');
    if (last && shown) drawPage(shown, draw(last));
  }
  /** Nova is asked once, and the page does not wait for it. Without its answer, only the capacity is missing. */
  async function loadFlavors() {
    flavors = [];
    flavors = await loadChoices('flavors').then(({ choices }) => choices, () => []);
    redraw();
  }
  void keepFresh(content, signal, {
    async load(reader) {
      last = await loadCluster(reader, uuid, last?.events?.latest ?? []);
      if (last.features.has_servers && !flavors) void loadFlavors();
      if (last.features.has_inspection) void inspector.refresh(reader, uuid, redraw);
      document.title = `${last.cluster.name} · Jeroboam`;
      return last;
    },
    view: draw,
    relevant: (change) => change.cluster === uuid,
    missing: emptyState('No such cluster', 'It has been deleted, or it belongs to another project.'),
  });
  return {
    content: [h('a', { class: 'back', href: '#/clusters' }, 'All clusters'), content],
    setQuery(query) {
      tab = query.get('tab') ?? '';
      redraw();
    },
  };
}
