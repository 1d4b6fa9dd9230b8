// The list of cluster templates, and their dialogs.

import { createWriter, listAll } from './api.js';
import { choiceField, flavorFields, networkFields } from './choices.js';
import { accepted, openConfirmDialog, openDialog } from './dialog.js';
import { h } from './dom.js';
import { words } from './format.js';
import { given, parsePairs, patchOf, textField } from './inputs.js';
import { labelsField } from './labels.js';
import { keepFresh } from './live.js';
import { actions, badge, button, emptyState, field, table } from './widgets.js';

/** @import { Cluster, Reader, Session, Template } from './api.js' */
/** @typedef {{cluster_template_id: string, state: string}} CatalogEntry */

/** @param {Template} [template] */
function nodeFields(template) {
  return [
    choiceField('Image', 'image_id', 'images', { required: true, value: template?.image_id }, 'The nodes’ image. Any text does for a driver that creates no nodes.'),
    flavorFields(template),
    h('div', { class: 'pair' },
      choiceField('Key pair', 'keypair_id', 'keypairs', { value: template?.keypair_id }),
      choiceField('External network', 'external_network_id', 'external-networks', { value: template?.external_network_id })),
    networkFields(template),
    choiceField('Network driver', 'network_driver', ['flannel', 'calico', 'cilium'], { value: template?.network_driver }, 'Optional. The pod network of Kubernetes.'),
    textField('Volume size (GB)', 'docker_volume_size', { type: 'number', min: 1, value: template?.docker_volume_size },
      'A Cinder volume for each node in a cloud. Without it, a cluster with one master can never be upgraded.'),
    labelsField('Optional. One key=value per line.', template?.labels),
  ];
}

/** @param {Session['drivers']} drivers */
function openCreateDialog(drivers) {
  const write = createWriter();
  const options = Object.entries(drivers).flatMap(([driver, coes]) => coes.map((coe) => h('option', { value: `${coe} ${driver}` }, `${coe} (${driver})`)));
  openDialog({
    title: 'Create template',
    action: 'Create',
    fields: [
      textField('Name', 'name', { required: true }),
      field('Engine and driver', h('select', { name: 'engine', required: true }, options)),
      ...nodeFields(),
      h('label', { class: 'check' }, h('input', { name: 'master_lb_enabled', type: 'checkbox', value: 'true' }), 'Put a load balancer in front of the masters'),
    ],
    async submit({ engine = '', labels, ...values }) {
      const [coe, driver] = engine.split(' ');
      await write('POST', 'v1/clustertemplates', { ...given(values), coe, driver, labels: parsePairs(labels) });
      accepted(`Created ${values.name}.`);
    },
  });
}

/**
 * @param {Template} template
 * @param {boolean} isUsed
 */
function openEditDialog(template, isUsed) {
  const write = createWriter();
  openDialog({
    title: `Edit ${template.name}`,
    action: 'Save',
    fields: [
      textField('Name', 'name', { required: true, value: template.name }, isUsed ? 'Clusters use this template, so its other settings are fixed.' : undefined),
      ...(isUsed ? [] : nodeFields(template)),
    ],
    async submit(values) {
      await write('PATCH', `v1/clustertemplates/${template.uuid}`, patchOf(template, { ...values, labels: isUsed ? undefined : parsePairs(values.labels) }));
      accepted(`Saved ${values.name}.`);
    },
  });
}

/** @param {Reader} reader */
async function load(reader) {
  /** @type {[{rows: Template[], isWhole: boolean}, {rows: Cluster[], isWhole: boolean}, {catalog: CatalogEntry[]} | null]} */
  const [templates, clusters, catalog] = await Promise.all([
    listAll((path) => reader.get(path), 'clustertemplates/detail?sort_key=name'),
    listAll((path) => reader.getIfAllowed(path), 'clusters?sort_key=id', 1),
    reader.getIfAllowed('v1/catalog'),
  ]);
  return { templates, clusters, states: new Map(catalog?.catalog.map((entry) => [entry.cluster_template_id, entry.state])) };
}

/**
 * @param {Awaited<ReturnType<typeof load>>} data
 * @param {Session} session
 */
function view({ templates, clusters, states }, { allowed, project_id, all_projects }) {
  if (templates.rows.length === 0) return [emptyState('No templates yet', 'A template selects the engine, the driver and the image of new clusters.')];
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const { cluster_template_id: id } of clusters.rows) uses.set(id, (uses.get(id) ?? 0) + 1);
  /** @param {Template} template */
  function buttons(template) {
    const [of, isUsed, path] = [template.name, uses.has(template.uuid), `v1/clustertemplates/${template.uuid}`];
    const remove = () => openConfirmDialog({ title: `Delete ${of}`, action: 'Delete', danger: true, text: 'It cannot be undone.', method: 'DELETE', path });
    return (all_projects || template.project_id === project_id) && actions(
      allowed['clustertemplate:update'] && button('Edit', () => openEditDialog(template, isUsed), { of }),
      allowed['clustertemplate:delete'] && !isUsed && button('Delete', remove, { of, style: 'caution' }));
  }
  /** @param {string | undefined} state */
  const stateBadge = (state) => state !== undefined && badge(state === 'current' ? 'good' : 'warn', words(state));
  const rows = table(templates.rows, (template) => template.uuid, [
    ['Name', ({ uuid, name, public: isPublic }) => h('div', { class: 'title' }, h('b', {}, name || uuid), isPublic && badge('neutral', 'Public'), stateBadge(states.get(uuid)))],
    ['Engine', (template) => template.coe],
    ['Driver', (template) => template.driver],
    ['Image', (template) => h('code', {}, template.image_id)],
    ['Clusters', (template) => `${uses.get(template.uuid) ?? 0}${clusters.isWhole ? '' : ' or more'}`],
    ['Actions', buttons],
  ]);
  return [h('div', { class: 'card' }, rows), !templates.isWhole && h('p', { class: 'muted' }, `Only the first ${templates.rows.length} are shown.`)];
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function templateList(session, signal) {
  const results = h('div', { class: 'stack' });
  void keepFresh(results, signal, { load, view: (data) => view(data, session), relevant: (change) => change.cluster === null });
  const create = session.allowed['clustertemplate:create'] && button('Create template', () => openCreateDialog(session.drivers), { style: 'primary' });
  return { content: [h('div', { class: 'heading' }, h('h1', {}, 'Templates'), create), results] };
}
