// A cluster's node groups and their actions.

import { request } from './api.js';
import { choiceField } from './choices.js';
import { h } from './dom.js';
import { given, pairsField, parsePairs, patchOf, textField } from './inputs.js';
import { isBehind, usageMeter, versionCell } from './inspection.js';
import { labelsField } from './labels.js';
import { openPlanDialog } from './plan.js';
import { isReadinessStale } from './problems.js';
import { actions, button, field, listCard, statusBadge, table } from './widgets.js';

/** @import { Cluster, ClusterNode, Features, NodeGroup } from './api.js' */
/** @import { ClusterData } from './cluster-page.js' */
/** @import { Choice } from './choices.js' */

/** @param {ClusterNode} node */
export function groupName({ nodegroup, role }) {
  return nodegroup ?? `default-${role}`;
}

/**
 * Returns the inspected nodes of a group.
 * @param {ClusterData} data
 * @param {NodeGroup} group
 */
function inspected({ nodes = [], inspection }, group) {
  const names = new Set(nodes.filter((node) => groupName(node) === group.name).map(({ name }) => name));
  return inspection?.found?.nodes.filter(({ name }) => names.has(name)) ?? [];
}

/**
 * Returns the additional groups that run an earlier version than the masters. The default groups are upgraded with those.
 * @param {ClusterData} data
 */
export function groupsBehind(data) {
  return (data.groups ?? []).filter((group) => !group.is_default && isBehind(inspected(data, group), data.cluster.coe_version));
}

/**
 * @param {Cluster} cluster
 * @param {NodeGroup[]} groups
 */
export function openGroupUpgradeDialog(cluster, groups) {
  const options = groups.map((group) => h('option', { value: group.uuid }, group.name));
  openPlanDialog({
    title: `Upgrade a group of ${cluster.name}`,
    action: 'Upgrade',
    fields: [field('Node group', h('select', { name: 'nodegroup' }, options), 'Its nodes are replaced, and get the image of the cluster’s template.')],
    build: ({ nodegroup }) => ['POST', `v1/clusters/${cluster.uuid}/actions/upgrade`, { nodegroup, cluster_template: cluster.cluster_template_id }],
    message: 'Upgrading the node group.',
  });
}

/**
 * Returns the groups whose size can be changed.
 * @param {NodeGroup[]} groups
 * @param {Features} features
 */
export function resizable(groups, features) {
  return features.can_resize ? groups.filter((group) => group.role !== 'master' || features.can_change) : [];
}

/**
 * @param {Cluster} cluster
 * @param {NodeGroup[]} groups
 */
export function openResizeDialog(cluster, groups) {
  const first = groups.find((group) => group.role !== 'master');
  const options = groups.map((group) => h('option', { value: group.uuid, selected: group === first }, group.name));
  const choice = h('select', { name: 'group' }, options);
  const size = h('input', { name: 'size', type: 'number', required: true, min: 0, value: first?.node_count, autofocus: true });
  choice.addEventListener('change', () => (size.value = String(groups[choice.selectedIndex]?.node_count)));
  openPlanDialog({
    title: `Resize ${cluster.name}`,
    action: 'Resize',
    fields: [field('Node group', choice), field('Nodes', size, 'A smaller number deletes nodes.')],
    build: (values) => ['POST', `v1/clusters/${cluster.uuid}/actions/resize`, { nodegroup: values.group, node_count: Number(values.size) }],
    message: `Resizing ${cluster.name}.`,
  });
}

/** @param {NodeGroup} [group] */
function limitFields(group) {
  return h('div', { class: 'pair' },
    textField('Minimum', 'min_node_count', { type: 'number', min: 0, value: group?.min_node_count }),
    textField('Maximum', 'max_node_count', { type: 'number', min: 0, value: group?.max_node_count }));
}

/**
 * @param {Cluster} cluster
 * @param {Features} features
 */
function openCreateDialog(cluster, features) {
  openPlanDialog({
    title: 'Add node group',
    action: 'Add',
    fields: [
      textField('Name', 'name', { required: true }),
      h('div', { class: 'pair' }, textField('Nodes', 'node_count', { type: 'number', min: 0, value: 1, required: true }), choiceField('Flavor', 'flavor_id', 'flavors')),
      features.has_servers && choiceField('Image', 'image_id', 'images', {}, 'Optional. The default is the cluster’s.'),
      limitFields(),
      features.has_servers && labelsField('Optional. One key=value per line, added to the cluster’s.', {}, (label) => label.is_per_group),
      features.coe === 'kubernetes' && pairsField('Node labels', 'node_labels', 'Optional. One key=value per line, set on each Kubernetes node.'),
    ],
    build: ({ labels, node_labels, ...values }) => ['POST', `v1/clusters/${cluster.uuid}/nodegroups`, {
      ...given(values),
      ...(labels?.trim() && { labels: parsePairs(labels), merge_labels: true }),
      ...(node_labels?.trim() && { node_labels: parsePairs(node_labels) }),
    }],
    message: 'Adding the node group.',
  });
}

/**
 * @param {string} path
 * @param {NodeGroup & {node_labels: Record<string, string> | null}} group
 * @param {Features} features
 */
function openEditDialog(path, group, features) {
  const node_labels = group.node_labels ?? {};
  openPlanDialog({
    title: `Edit ${group.name}`,
    action: 'Save',
    fields: [
      limitFields(group),
      features.can_change && choiceField('Flavor', 'flavor_id', 'flavors', { value: group.flavor_id }, 'Another flavor replaces the nodes.'),
      features.can_change && pairsField('Node labels', 'node_labels', 'One key=value per line, set on each Kubernetes node.', node_labels),
    ],
    build: (values) => ['PATCH', path, patchOf({ ...group, node_labels }, { ...values, node_labels: features.can_change ? parsePairs(values.node_labels) : undefined })],
    message: `Updating ${group.name}.`,
  });
}

/**
 * @param {string} path
 * @param {NodeGroup} group
 */
function openDeleteDialog(path, group) {
  openPlanDialog({
    title: `Delete ${group.name}`,
    action: 'Delete',
    danger: true,
    fields: [h('p', {}, 'This deletes the group’s nodes and everything that runs on them.')],
    build: () => ['DELETE', path],
    message: `Deleting ${group.name}.`,
  });
}

/**
 * @param {NodeGroup} group
 * @param {number | undefined} nodes
 * @param {Choice[]} flavors
 */
function capacity({ flavor_id }, nodes, flavors) {
  const { cores, ram_mb } = flavors.find(({ id }) => id === flavor_id) ?? flavors.find(({ value }) => value === flavor_id) ?? {};
  return cores && ram_mb && nodes !== undefined ? `${nodes * cores} vCPU, ${Number((nodes * ram_mb / 1024).toFixed(1))} GB RAM` : null;
}

/**
 * @param {ClusterData} data with `nodes` only if the list is whole
 * @param {Choice[]} flavors
 * @param {import('./remedies.js').Rights} rights
 */
export function groupCard(data, flavors, { allowed, inProject }) {
  const { cluster, features, groups, nodes } = data;
  const isInspected = Boolean(nodes && data.inspection?.found);
  const upgradable = allowed['cluster:upgrade'] && features.can_upgrade ? groupsBehind(data) : [];
  /** @param {NodeGroup} group */
  const path = (group) => `v1/clusters/${cluster.uuid}/nodegroups/${group.uuid}`;
  /** @type {(group: NodeGroup) => ClusterNode[] | undefined} */
  const existing = (group) => nodes?.filter((node) => groupName(node) === group.name);
  /** @param {NodeGroup} group */
  const ready = (group) => (isReadinessStale(cluster) ? undefined : existing(group)?.filter((node) => node.ready).length);
  /** @param {NodeGroup} group */
  const hasFailure = (group) => ready(group) !== existing(group)?.length;
  /** @param {NodeGroup} group */
  const buttons = (group) => features.can_resize && group.role !== 'master' && actions(
    upgradable.includes(group) && button('Upgrade', () => openGroupUpgradeDialog(cluster, [group]), { of: group.name }),
    inProject['nodegroup:update'] && button('Edit', async () => openEditDialog(path(group), await request('GET', path(group)), features), { of: group.name }),
    inProject['nodegroup:delete'] && !group.is_default && button('Delete', () => openDeleteDialog(path(group), group), { of: group.name, style: 'caution' }));
  const add = inProject['nodegroup:create'] && features.can_resize && button('Add node group', () => openCreateDialog(cluster, features));
  return listCard('Node groups', groups, add, (all) => table(all, (group) => group.uuid, [
    ['Name', (group) => h('span', { class: 'name' }, group.name)],
    isInspected && ['Version', (group) => versionCell(inspected(data, group), cluster.coe_version)],
    ['Flavor', (group) => group.flavor_id && h('span', { class: 'word' }, group.flavor_id)],
    ['Requested', (group) => group.node_count],
    ['Existing', (group) => existing(group)?.length],
    ['Ready', ready],
    isInspected && ['CPU requested', (group) => usageMeter(inspected(data, group), 'millicores')],
    isInspected && ['Memory requested', (group) => usageMeter(inspected(data, group), 'memory_bytes')],
    !isInspected && flavors.length > 0 && ['Ready capacity', (group) => capacity(group, ready(group), flavors)],
    ['Status', (group) => statusBadge(group.status, hasFailure(group))],
    ['Actions', buttons],
  ]));
}
