// A cluster's node groups and their actions.

import { request } from './api.js';
import { choiceField } from './choices.js';
import { h } from './dom.js';
import { given, pairsField, parsePairs, patchOf, textField } from './inputs.js';
import { labelsField } from './labels.js';
import { openPlanDialog } from './plan.js';
import { actions, button, field, listCard, statusBadge, table } from './widgets.js';

/** @import { Cluster, ClusterNode, Features, NodeGroup, Session } from './api.js' */
/** @import { Choice } from './choices.js' */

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
 * @param {{cluster: Cluster, features: Features, groups?: NodeGroup[], nodes?: ClusterNode[]}} data `nodes` only if the list is whole
 * @param {Choice[]} flavors
 * @param {Session['allowed']} allowed
 */
export function groupCard({ cluster, features, groups, nodes }, flavors, allowed) {
  /** @param {NodeGroup} group */
  const path = (group) => `v1/clusters/${cluster.uuid}/nodegroups/${group.uuid}`;
  /** @type {(group: NodeGroup) => ClusterNode[] | undefined} */
  const existing = (group) => nodes?.filter((node) => (node.nodegroup ?? `default-${node.role}`) === group.name);
  /** @param {NodeGroup} group */
  const ready = (group) => existing(group)?.filter((node) => node.ready).length;
  /** @param {NodeGroup} group */
  const buttons = (group) => features.can_resize && group.role !== 'master' && actions(
    allowed['nodegroup:update'] && button('Edit', async () => openEditDialog(path(group), await request('GET', path(group)), features), { of: group.name }),
    allowed['nodegroup:delete'] && !group.is_default && button('Delete', () => openDeleteDialog(path(group), group), { of: group.name, style: 'caution' }));
  const add = allowed['nodegroup:create'] && features.can_resize && button('Add node group', () => openCreateDialog(cluster, features));
  return listCard('Node groups', groups, add, (all) => table(all, (group) => group.uuid, [
    ['Name', (group) => group.name],
    ['Flavor', (group) => group.flavor_id],
    ['Requested', (group) => group.node_count],
    ['Existing', (group) => existing(group)?.length],
    ['Ready', ready],
    flavors.length > 0 && ['Ready capacity', (group) => capacity(group, ready(group), flavors)],
    ['Status', (group) => statusBadge(group.status)],
    ['Actions', buttons],
  ]));
}
