// The deletion of a cluster, with its plan, and the protection against it.

import { createWriter, request } from './api.js';
import { accepted, openDialog } from './dialog.js';
import { h, patch } from './dom.js';
import { errorText, words } from './format.js';
import { textField } from './inputs.js';
import { field, notice } from './widgets.js';

/** @import { Cluster, Features } from './api.js' */
/**
 * @typedef {{type: string, name: string, id: string | null}} Part
 * @typedef {{deletes: Part[], keeps: Part[], unlisted: string[]}} DeletionPlan
 */

/**
 * Lists the parts by kind. Each kind unfolds to its names.
 * @param {string} heading
 * @param {Part[]} parts
 */
function partList(heading, parts) {
  if (parts.length === 0) return [];
  const kinds = [...new Set(parts.map((part) => part.type))];
  return [h('h3', {}, heading), ...kinds.map((kind) => {
    const names = parts.filter((part) => part.type === kind).map((part) => [part.name, part.id].filter(Boolean).join(' '));
    return h('details', {}, h('summary', {}, `${words(kind)}: ${names.length}`), names.map((name) => h('p', {}, h('code', {}, name))));
  })];
}

/**
 * @param {Cluster} cluster
 * @param {Features} features
 */
export function openDeleteDialog(cluster, features) {
  const write = createWriter();
  const name = cluster.name || cluster.uuid;
  const plan = h('div', { class: 'plan stack', role: 'status', 'aria-label': 'Plan' });
  const volumes = h('select', { name: 'volumes' },
    h('option', { value: 'false' }, 'Keep them'),
    h('option', { value: 'true', selected: features.deletes_volumes }, 'Delete them, with their data'));
  volumes.addEventListener('change', () => void showPlan());
  const path = () => `v1/clusters/${cluster.uuid}${features.can_delete_volumes ? `?delete_volumes=${volumes.value}` : ''}`;
  async function showPlan() {
    const asked = path();
    patch(plan, h('p', { class: 'muted' }, 'Listing the cluster’s parts…'));
    const content = await request('DELETE', asked, { headers: { 'Jeroboam-Dry-Run': 'true' } }).then(
      (/** @type {DeletionPlan} */ { deletes, keeps, unlisted }) =>
        [...partList('Will be deleted', deletes), ...partList('Will stay', keeps), ...unlisted.map((text) => h('p', {}, `Not listed: ${text}.`))],
      (error) => notice('warn', errorText(error)));
    // The user may have made another choice meanwhile.
    if (asked === path()) patch(plan, content);
  }
  openDialog({
    title: `Delete ${name}`,
    action: 'Delete',
    danger: true,
    fields: [
      h('p', {}, 'This deletes the cluster’s nodes and everything that runs on them. It cannot be undone.'),
      features.can_delete_volumes && field('Persistent volumes', volumes),
      plan,
      textField('Type the cluster’s name to confirm', 'confirmation', { required: true, autofocus: true }),
    ],
    async submit({ confirmation }) {
      if (confirmation?.trim() !== name) throw new Error(`The name is ${name}`);
      await write('DELETE', path());
      accepted(`Deleting ${name}.`);
    },
  });
  void showPlan();
}

/**
 * Turns the protection on or off.
 * @param {Cluster} cluster
 * @param {boolean} protects
 */
export function openProtectionDialog(cluster, protects) {
  const write = createWriter();
  const name = cluster.name || cluster.uuid;
  const action = protects ? 'Protect' : 'Unprotect';
  openDialog({
    title: `${action} ${name}`,
    action,
    danger: !protects,
    fields: [h('p', {}, protects ? 'No client can delete the cluster until its protection is turned off.' : 'The cluster can then be deleted.')],
    async submit() {
      await write('PATCH', `v1/clusters/${cluster.uuid}`, [{ op: 'add', path: '/labels/deletion_protection', value: String(protects) }]);
      accepted(protects ? `${name} is protected.` : `${name} is no longer protected.`);
    },
  });
}
