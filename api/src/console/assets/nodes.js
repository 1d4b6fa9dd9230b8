// A cluster's nodes, and their replacement.

import { h } from './dom.js';
import { usageMeter, versionCell } from './inspection.js';
import { groupName, resizable } from './node-groups.js';
import { openPlanDialog } from './plan.js';
import { isReadinessStale } from './problems.js';
import { actions, badge, button, field, listCard, table } from './widgets.js';

/** @import { ClusterNode, Session } from './api.js' */
/** @import { ClusterData } from './cluster-page.js' */

export const NODES_MAX = 500;

/**
 * Returns the nodes that the user can replace, those that are not ready first.
 * @param {ClusterData} data
 * @param {Session['allowed']} allowed
 */
export function replaceable({ nodes = [], groups = [], features }, allowed) {
  const names = new Set(resizable(groups, features).map(({ name }) => name));
  return allowed['cluster:resize'] ? unreadyFirst(nodes.filter((node) => node.name && names.has(groupName(node)))) : [];
}

/** @param {ClusterNode[]} nodes */
function unreadyFirst(nodes) {
  return nodes.toSorted((one, other) => Number(one.ready) - Number(other.ready));
}

/**
 * @param {ClusterData} data
 * @param {ClusterNode[]} candidates the first is selected
 */
export function openReplaceDialog({ cluster, groups = [] }, candidates) {
  const options = candidates.map((node) => h('option', { value: node.uuid }, node.ready ? node.name : `${node.name} (not ready)`));
  openPlanDialog({
    title: `Replace a node of ${cluster.name}`,
    action: 'Replace',
    danger: true,
    fields: [field('Node', h('select', { name: 'node' }, options), 'Its server is deleted, with the data on its own disk.')],
    build(values) {
      const node = candidates.find(({ uuid }) => uuid === values.node);
      const group = groups.find(({ name }) => node && name === groupName(node));
      return ['POST', `v1/clusters/${cluster.uuid}/actions/resize`, { nodegroup: group?.uuid, node_count: group?.node_count, nodes_to_remove: [node?.name] }];
    },
    message: 'Replacing the node.',
  });
}

/** @param {ClusterData} data */
export function readiness({ cluster, nodes = [] }) {
  return `${isReadinessStale(cluster) ? '?' : nodes.filter((node) => node.ready).length} of ${nodes.length === NODES_MAX ? 'the first ' : ''}${nodes.length}`;
}

/**
 * @param {ClusterData} data
 * @param {Session['allowed']} allowed
 */
export function nodeCard(data, allowed) {
  const { cluster, nodes, inspection } = data;
  const candidates = new Set(replaceable(data, allowed));
  const uses = Map.groupBy(inspection?.found?.nodes ?? [], ({ name }) => name);
  /** @param {ClusterNode} node */
  const use = (node) => uses.get(node.name ?? '') ?? [];
  /** @param {ClusterNode} node */
  function state({ ready }) {
    if (!ready) return badge('warn', 'Not ready');
    return isReadinessStale(cluster) ? badge('neutral', 'Unknown') : badge('good', 'Ready');
  }
  return listCard('Nodes', nodes, Boolean(nodes?.length) && `${readiness(data)} ready`, (all) => table(unreadyFirst(all), (node) => node.uuid, [
    ['Name', (node) => h('span', { class: 'name' }, node.name)],
    ['Group', (node) => h('span', { class: 'word' }, node.nodegroup ?? node.role)],
    ['Address', (node) => node.address && h('code', { class: 'word' }, node.address)],
    ['State', state],
    uses.size > 0 && ['Version', (node) => versionCell(use(node), cluster.coe_version)],
    uses.size > 0 && ['CPU requested', (node) => usageMeter(use(node), 'millicores')],
    uses.size > 0 && ['Memory requested', (node) => usageMeter(use(node), 'memory_bytes')],
    ['Actions', (node) => actions(candidates.has(node) && button('Replace', () => openReplaceDialog(data, [node]), { of: node.name ?? '' }))],
  ]));
}
