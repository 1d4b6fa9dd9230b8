// The snapshots of a cluster's etcd.

import { openConfirmDialog } from './dialog.js';
import { h } from './dom.js';
import { dateTime, words } from './format.js';
import { openPlanDialog } from './plan.js';
import { actions, button, listCard, statusBadge, table } from './widgets.js';

/** @import { Cluster, Features, Session } from './api.js' */
/** @typedef {{uuid: string, status: string, status_reason: string | null, trigger: string, coe_version: string | null, created_at: string}} Snapshot */

/**
 * @param {Cluster} cluster
 * @param {Snapshot} snapshot
 */
function openRestoreDialog(cluster, snapshot) {
  openPlanDialog({
    title: `Restore ${cluster.name}`,
    action: 'Restore',
    danger: true,
    fields: [h('p', {}, `All changes in Kubernetes since ${dateTime(snapshot.created_at)} are lost, and all masters are replaced.`)],
    build: () => ['POST', `v1/clusters/${cluster.uuid}/actions/restore`, { snapshot: snapshot.uuid }],
    message: `Restoring ${cluster.name}.`,
  });
}

/**
 * @param {{cluster: Cluster, features: Features, snapshots?: Snapshot[]}} data
 * @param {Session['allowed']} allowed
 */
export function snapshotCard({ cluster, features, snapshots }, allowed) {
  const path = `v1/clusters/${cluster.uuid}/snapshots`;
  /** @param {Snapshot} snapshot */
  function buttons(snapshot) {
    const of = `the snapshot of ${dateTime(snapshot.created_at)}`;
    const remove = () => openConfirmDialog({ title: `Delete ${of}`, action: 'Delete', danger: true, text: 'It cannot be undone.', method: 'DELETE', path: `${path}/${snapshot.uuid}` });
    return actions(
      allowed['cluster:restore'] && features.can_change && snapshot.status === 'READY' && button('Restore', () => openRestoreDialog(cluster, snapshot), { of }),
      allowed['snapshot:delete'] && ['READY', 'FAILED'].includes(snapshot.status) && button('Delete', remove, { of, style: 'caution' }));
  }
  const take = () => openConfirmDialog({ title: 'Take snapshot', action: 'Take', text: 'It holds all Kubernetes objects, but not the contents of volumes.', method: 'POST', path });
  const canTake = allowed['snapshot:create'] && features.can_take_snapshot && !snapshots?.some((snapshot) => snapshot.status === 'CREATING');
  return listCard('Snapshots', snapshots, canTake && button('Take snapshot', take), (all) => table(all, (snapshot) => snapshot.uuid, [
    ['Taken', (snapshot) => h('time', {}, dateTime(snapshot.created_at))],
    ['Trigger', (snapshot) => words(snapshot.trigger)],
    ['Version', (snapshot) => snapshot.coe_version],
    ['Status', ({ status, status_reason }) => [statusBadge(status), status_reason !== null && h('p', { class: 'muted' }, status_reason)]],
    ['Actions', buttons],
  ]));
}
