// The first tab of a cluster: what is wrong, its key figures, what runs, and its details.

import { openOperationCard } from './activity.js';
import { meter } from './charts.js';
import { containerCard } from './containers.js';
import { h } from './dom.js';
import { count, dateTime } from './format.js';
import { failingCard, usage } from './inspection.js';
import { groupCard } from './node-groups.js';
import { NODES_MAX, readiness } from './nodes.js';
import { clusterProblem } from './problems.js';
import { findingCard } from './remedies.js';
import { addressLink, badge, chips, clusterHref, detailCard, notice, problemNotice, relativeTime, tile } from './widgets.js';

/** @import { Choice } from './choices.js' */
/** @import { ClusterData } from './cluster-page.js' */
/** @import { Rights } from './remedies.js' */

/**
 * @param {ClusterData} data
 * @param {Rights} rights
 */
function problems(data, rights) {
  const { cluster } = data;
  // Nodes are expected to be absent at both ends of a cluster's life.
  const isChanging = ['CREATE_IN_PROGRESS', 'DELETE_IN_PROGRESS'].includes(cluster.status);
  // The card of failing workloads has their causes too.
  const isListed = (/** @type {{code: string}} */ { code }) => code === 'workloads-failing' && data.inspection?.found;
  const findings = isChanging ? [] : (cluster.findings ?? []).filter((finding) => !isListed(finding));
  const isExplained = !cluster.status.endsWith('FAILED') && findings.some(({ warning }) => !warning);
  const problem = !isExplained && clusterProblem({ ...cluster, findings: [] });
  const progress = cluster.status.endsWith('IN_PROGRESS') && cluster.status_reason;
  return h('div', { class: 'problem stack' },
    problem && problemNotice(problem),
    progress ? notice('warn', progress) : null,
    findings.length > 0 && findingCard(data, rights, findings));
}

/**
 * Masters take no ordinary pods, so their free room would mislead. A cluster without workers runs its pods on them.
 * @param {ClusterData} data
 */
function requestTiles({ nodes = [], inspection }) {
  const all = inspection?.found?.nodes ?? [];
  const masters = new Set(nodes.filter(({ role }) => role === 'master').map(({ name }) => name));
  const workers = all.filter(({ name }) => !masters.has(name));
  /** @type {[string, keyof import('./inspection.js').Amount][]} */
  const resources = all.length > 0 ? [['CPU requested', 'millicores'], ['Memory requested', 'memory_bytes']] : [];
  return resources.map(([label, resource]) => {
    const { text, requested, allocatable, share, tone } = usage(workers.length > 0 ? workers : all, resource);
    return tile(label, `${Math.round(100 * share)}%`, meter(text, requested, allocatable, tone));
  });
}

/** @param {ClusterData} data */
function tiles(data) {
  const { cluster, features, nodes, snapshots } = data;
  const unready = nodes?.filter((node) => !node.ready).length ?? 0;
  const snapshot = snapshots?.filter(({ status }) => status === 'READY').map(({ created_at }) => created_at).sort().at(-1);
  return h('div', { class: 'tiles' },
    tile('Version', cluster.coe_version ?? 'Unknown', features.upgrade ? badge('busy', 'Upgrade available') : features.coe, features.upgrade?.name),
    nodes && tile('Nodes ready', h('a', { href: clusterHref(cluster.uuid, 'nodes') }, readiness(data)),
      unready > 0 ? badge('warn', `${unready} not ready`) : `${count(cluster.master_count, 'master')} and ${count(cluster.node_count, 'worker')} requested`),
    requestTiles(data),
    snapshots && tile('Last snapshot', h('a', { href: clusterHref(cluster.uuid, 'snapshots') }, snapshot ? relativeTime(snapshot) : 'None')));
}

/** @param {ClusterData} data */
function details({ cluster, features, template }) {
  // The findings have the checks that fail, and the tab Nodes those of the nodes.
  const passing = Object.entries(cluster.health_status_reason ?? {}).filter(([, state]) => state === 'ok');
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
    ['Passing checks', passing.map(([part]) => h('code', { class: 'chip' }, part))],
  ]);
}

/**
 * @param {ClusterData} data
 * @param {Choice[]} flavors
 * @param {Rights} rights
 */
export function summaryTab(data, flavors, rights) {
  const { features, nodes, inspection } = data;
  const hasNews = inspection && (inspection.obstacle || inspection.found?.failing_count);
  return [
    problems(data, rights),
    tiles(data),
    openOperationCard(data),
    hasNews ? failingCard(inspection) : null,
    features.coe !== 'kubernetes' && containerCard(data, rights.inProject),
    features.has_own_nodes && groupCard({ ...data, nodes: nodes?.length === NODES_MAX ? undefined : nodes }, flavors, rights),
    details(data),
  ];
}
