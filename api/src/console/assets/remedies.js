// A cluster's findings, each with the button for its remedy.

import { openCaRotationDialog, openChangeDialog, openHibernationDialog, openRepairDialog, openUpgradeDialog } from './cluster-actions.js';
import { h } from './dom.js';
import { sentence } from './format.js';
import { groupsBehind, openGroupUpgradeDialog, openResizeDialog, resizable } from './node-groups.js';
import { openReplaceDialog, replaceable } from './nodes.js';
import { badge, button, card, clusterHref, problemText } from './widgets.js';

/** @import { HealthFinding, Session } from './api.js' */
/** @import { ClusterData } from './cluster-page.js' */
/** @typedef {{allowed: Session['allowed'], inProject: Session['allowed']}} Rights `inProject` is empty for the cluster of another project */
/** @typedef {(data: ClusterData, rights: Rights, finding: HealthFinding) => import('./dom.js').Child} Remedy */

/** @type {Remedy} */
function replaceNode(data, { inProject }, { cause }) {
  const isNamed = (/** @type {{name: string | null}} */ { name }) => Number(cause.includes(name ?? ''));
  const candidates = replaceable(data, inProject).toSorted((one, other) => isNamed(other) - isNamed(one));
  return candidates.length > 0 && button('Replace a node', () => openReplaceDialog(data, candidates));
}

/** @type {Remedy} */
function restoreSnapshot({ cluster, features }) {
  return features.has_snapshots && h('a', { class: 'button', href: clusterHref(cluster.uuid, 'snapshots') }, 'Choose a snapshot');
}

/** @type {Remedy} */
function showWorkloads({ cluster, workloads }) {
  return Boolean(workloads) && h('a', { class: 'button', href: clusterHref(cluster.uuid, 'workloads') }, 'Show workloads');
}

/** @type {Remedy} */
function rotateCa({ cluster, features }, { inProject }) {
  return inProject['certificate:rotate_ca'] && features.can_rotate_ca && button('Rotate the CA', () => openCaRotationDialog(cluster));
}

/** @type {(action: 'Renew the address' | 'Resync') => Remedy} */
const repair = (action) => ({ cluster, features }, { allowed }) =>
  allowed['cluster:update'] && features.can_repair_records && button(action, () => openRepairDialog(cluster, action));

/** @type {Remedy} */
function upgradeCluster({ cluster, features }, { allowed }) {
  return allowed['cluster:upgrade'] && features.can_upgrade && button('Upgrade the cluster', () => openUpgradeDialog(cluster, features));
}

/** @type {Remedy} */
function upgradeGroup(data, { allowed }) {
  const additional = (data.groups ?? []).filter((group) => !group.is_default);
  // Without an inspection, the user chooses among all groups.
  const candidates = data.inspection?.found ? groupsBehind(data) : additional;
  const isPossible = allowed['cluster:upgrade'] && data.features.can_upgrade && candidates.length > 0;
  return isPossible && button('Upgrade a group', () => openGroupUpgradeDialog(data.cluster, candidates));
}

/** @type {Remedy} */
function changeSettings({ cluster, features }, { allowed }) {
  return allowed['cluster:update'] && features.can_change && button('Change settings', () => openChangeDialog(cluster));
}

/** @type {Remedy} */
function resizeGroup({ cluster, features, groups = [] }, { inProject }) {
  const sized = resizable(groups, features);
  return inProject['cluster:resize'] && sized.length > 0 && button('Resize a group', () => openResizeDialog(cluster, sized));
}

/** @type {Remedy} */
function wake({ cluster, features }, { inProject }) {
  return inProject['cluster:resize'] && features.can_wake && button('Wake the cluster', () => openHibernationDialog(cluster, 'Wake'));
}

/**
 * The codes of all findings. A test compares them with the API's.
 * @type {[Remedy | null, string[]][]}
 */
const REMEDIES = [
  [replaceNode, [
    'server-failed', 'server-deleted', 'volume-deleted', 'port-deleted', 'etcd-member-full', 'etcd-corrupt', 'master-not-member', 'member-stale',
    'certificate-expiring', 'masters-silent', 'node-not-ready', 'agents-missing', 'etcd-member-down', 'control-plane-down', 'healing-paused',
    'masters-crowded', 'masters-unrenewed',
  ]],
  [restoreSnapshot, ['etcd-lost', 'etcd-corrupt', 'restore-stopped']],
  [showWorkloads, ['workloads-failing', 'dns-down', 'kube-proxy-down', 'addon-not-ready', 'autoscaler-down']],
  [rotateCa, ['ca-expiring', 'rotation-unfinished', 'ca-unknown']],
  [repair('Renew the address'), ['address-released', 'address-moved']],
  [repair('Resync'), ['records-outdated', 'master-unrecorded']],
  [upgradeCluster, ['version-unsupported']],
  [upgradeGroup, ['group-behind']],
  [changeSettings, ['nodes-differ', 'addon-not-ready']],
  [resizeGroup, ['node-address-released']],
  [wake, ['hibernated']],
  // The remedy is to wait, or it is a request to the cloud, to Kubernetes or to the operator.
  [null, [
    'adoption-conflict', 'server-stopped', 'volume-detached', 'port-disabled', 'port-detached', 'port-readdressed', 'port-regrouped', 'network-disabled',
    'egress-blocked', 'address-renewing', 'balancer-broken', 'balancer-disabled', 'etcd-full', 'cloud-unreadable', 'api-unavailable', 'nodes-deleted',
    'objects-missing', 'dns-removed', 'server-lingers', 'etcd-filling', 'writes-stalled', 'kube-proxy-removed', 'master-unlabelled',
    'workloads-unchecked', 'policies-unenforced', 'ipv6-subnet-deleted', 'adoption-open', 'cloud-unchecked', 'etcd-unchecked', 'update-retried', 'other',
  ]],
];

/**
 * @param {ClusterData} data
 * @param {Rights} rights
 * @param {HealthFinding[]} findings causes first
 */
export function findingCard(data, rights, findings) {
  return card('Findings', null, h('ul', { class: 'findings remedies' }, findings.map((finding, position) => {
    const { code, warning, cause, detail, remedy } = finding;
    const buttons = REMEDIES.map(([offer, codes]) => codes.includes(code) && offer?.(data, rights, finding));
    return h('li', { 'data-key': `${position} ${code}` },
      h('div', {}, warning ? badge('warn', 'Warning') : badge('bad', 'Failure')),
      h('div', { role: !warning && 'alert' }, problemText({ cause: detail ? `${cause}: ${detail}` : cause, remedy: sentence(remedy) })),
      h('div', { class: 'actions' }, buttons));
  })));
}
