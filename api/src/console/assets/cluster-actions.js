// The actions on clusters. A page changes only when the API reports the change.

import { createWriter, request } from './api.js';
import { openDialog, toast } from './dialog.js';
import { h, patch } from './dom.js';
import { errorText, words } from './format.js';
import { announce } from './live.js';
import { clusterHref, field } from './widgets.js';

/** @import { Cluster, NodeGroup, Template } from './api.js' */

const TEMPLATE_PAGES_MAX = 10;

/** @param {string} message */
function accepted(message) {
  toast(message);
  announce();
}

/** @returns {Promise<Template[]>} */
async function loadTemplates() {
  const templates = [];
  for (let page = 0, marker = ''; page < TEMPLATE_PAGES_MAX; page += 1) {
    const response = await request('GET', `v1/clustertemplates?sort_key=name${marker}`);
    templates.push(...response.clustertemplates);
    if (!response.next) break;
    marker = `&marker=${templates.at(-1).uuid}`;
  }
  return templates;
}

/**
 * Parses one `key=value` per line.
 * @param {string} text
 */
function parseLabels(text) {
  const labels = new Map();
  for (const line of text.split('\n').map((line) => line.trim()).filter(Boolean)) {
    const [, key, value] = /^([^=]+?)\s*=\s*(.*)$/.exec(line) ?? [];
    if (key === undefined) throw new Error(`The label “${line}” must have the form key=value`);
    if (labels.has(key)) throw new Error(`The label “${key}” is given twice`);
    labels.set(key, value);
  }
  return Object.fromEntries(labels);
}

export async function openCreateDialog() {
  const write = createWriter();
  const template = h('select', { name: 'template', required: true }, h('option', { value: '' }, 'Loading…'));
  openDialog({
    title: 'Create cluster',
    action: 'Create',
    fields: [
      field('Name', h('input', { name: 'name', required: true, autocomplete: 'off', spellcheck: 'false' })),
      field('Template', template),
      h('div', { class: 'pair' },
        field('Masters', h('input', { name: 'masters', type: 'number', required: true, min: 1, step: 2, value: 1 })),
        field('Workers', h('input', { name: 'workers', type: 'number', required: true, min: 0, value: 1 }))),
      field('Key pair', h('input', { name: 'keypair', autocomplete: 'off' }), 'Optional. The default is the template’s.'),
      field('Labels', h('textarea', { name: 'labels', rows: 2, spellcheck: 'false' }), 'Optional. One key=value per line, added to the template’s.'),
    ],
    async submit({ name = '', template, masters, workers, keypair = '', labels = '' }) {
      const { uuid } = await write('POST', 'v1/clusters', {
        name: name.trim(),
        cluster_template_id: template,
        master_count: Number(masters),
        node_count: Number(workers),
        ...(keypair.trim() && { keypair: keypair.trim() }),
        ...(labels.trim() && { labels: parseLabels(labels), merge_labels: true }),
      });
      accepted(`Creating ${name}.`);
      location.hash = clusterHref(uuid);
    },
  });
  try {
    const options = (await loadTemplates()).map(({ uuid, name, coe }) => h('option', { value: uuid }, `${name} (${coe})`));
    patch(template, options.length > 0 ? options : h('option', { value: '' }, 'No templates: create one first'));
  } catch (error) {
    patch(template, h('option', { value: '' }, errorText(error)));
  }
}

/**
 * @param {Cluster} cluster
 * @param {NodeGroup[]} groups
 */
export function openResizeDialog(cluster, groups) {
  const write = createWriter();
  const first = groups.find((group) => group.role !== 'master');
  const options = groups.map((group) => h('option', { value: group.uuid, selected: group === first }, group.name));
  const choice = h('select', { name: 'group' }, options);
  const size = h('input', { name: 'size', type: 'number', required: true, min: 0, value: first?.node_count, autofocus: true });
  choice.addEventListener('change', () => (size.value = String(groups[choice.selectedIndex]?.node_count)));
  openDialog({
    title: `Resize ${cluster.name}`,
    action: 'Resize',
    fields: [field('Node group', choice), field('Nodes', size, 'A smaller number deletes nodes.')],
    async submit(values) {
      await write('POST', `v1/clusters/${cluster.uuid}/actions/resize`, { nodegroup: values.group, node_count: Number(values.size) });
      accepted(`Resizing ${cluster.name}.`);
    },
  });
}

/** @param {Cluster} cluster */
export function openDeleteDialog(cluster) {
  const write = createWriter();
  const name = cluster.name || cluster.uuid;
  openDialog({
    title: `Delete ${name}`,
    action: 'Delete',
    danger: true,
    fields: [
      h('p', {}, 'This deletes the cluster’s nodes and everything that runs on them. It cannot be undone.'),
      field('Type the cluster’s name to confirm', h('input', { name: 'confirmation', required: true, autocomplete: 'off' })),
    ],
    async submit({ confirmation }) {
      if (confirmation?.trim() !== name) throw new Error(`The name is ${name}`);
      await write('DELETE', `v1/clusters/${cluster.uuid}`);
      accepted(`Deleting ${name}.`);
    },
  });
}

/** @param {{operation: string, kind: string}} failed */
export function openRetryDialog({ operation, kind }) {
  const write = createWriter();
  openDialog({
    title: `Retry: ${words(kind).toLowerCase()}`,
    action: 'Retry',
    fields: [h('p', {}, 'This starts a new operation with the same request.')],
    async submit() {
      await write('POST', `v1/operations/${operation}/retry`);
      accepted('Retrying.');
    },
  });
}

/** @param {Cluster} cluster */
export async function downloadKubeconfig(cluster) {
  try {
    const config = await request('GET', `v1/clusters/${cluster.uuid}/kubeconfig`);
    const href = URL.createObjectURL(new Blob([JSON.stringify(config, null, 2)], { type: 'application/octet-stream' }));
    h('a', { href, download: `${cluster.name || cluster.uuid}.kubeconfig` }).click();
    // Some browsers start the download after this task has ended.
    setTimeout(() => URL.revokeObjectURL(href), 10_000);
  } catch (error) {
    toast(errorText(error), 'bad');
  }
}
