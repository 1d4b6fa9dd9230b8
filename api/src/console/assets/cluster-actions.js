// The actions on clusters. A page changes only when the API reports the change.

import { listAll, request } from './api.js';
import { choiceField, flavorFields, networkFields } from './choices.js';
import { openDialog } from './dialog.js';
import { h, patch } from './dom.js';
import { errorText } from './format.js';
import { given, parsePairs, patchOf, textField } from './inputs.js';
import { labelsField } from './labels.js';
import { openPlanDialog } from './plan.js';
import { clusterHref, download, field } from './widgets.js';

/** @import { Cluster, Features, Session, Template } from './api.js' */

/**
 * A choice among the templates, which loads them.
 * @param {(template: Template) => boolean} fits
 * @param {string} [recommended] the ID of the one that is selected
 */
function templateField(fits, recommended) {
  const [choice, remark] = [h('select', { name: 'template', required: true }, h('option', { value: '' }, 'Loading…')), h('small')];
  listAll((path) => request('GET', path), 'clustertemplates?sort_key=name').then(({ rows }) => {
    const options = rows.filter(fits).map(({ uuid, name, coe }) => h('option', { value: uuid }, `${name} (${coe})`));
    patch(choice, options.length > 0 ? options : h('option', { value: '' }, 'No suitable template'));
    if (recommended && options.some(({ value }) => value === recommended)) choice.value = recommended;
    if (options.length === 0) patch(remark, h('a', { href: '#/templates' }, 'Create a template'));
  }, (error) => patch(choice, h('option', { value: '' }, errorText(error))));
  return h('div', {}, field('Template', choice), remark);
}

function batchField() {
  return textField('Nodes at a time', 'batch', { type: 'number', min: 1 }, 'Optional. The default is 1.');
}

export function openCreateDialog() {
  openPlanDialog({
    title: 'Create cluster',
    action: 'Create',
    fields: [
      textField('Name', 'name', { required: true }),
      templateField(() => true),
      h('div', { class: 'pair' },
        textField('Masters', 'master_count', { type: 'number', required: true, min: 1, step: 2, value: 1 }),
        textField('Workers', 'node_count', { type: 'number', required: true, min: 0, value: 1 })),
      h('p', { class: 'muted' }, 'An empty field below takes the template’s value.'),
      flavorFields(),
      networkFields(),
      choiceField('Key pair', 'keypair', 'keypairs'),
      labelsField('Optional. One key=value per line, added to the template’s.'),
    ],
    build: ({ template, labels, ...values }) =>
      ['POST', 'v1/clusters', { ...given(values), cluster_template_id: template, ...(labels?.trim() && { labels: parsePairs(labels), merge_labels: true }) }],
    message: 'Creating the cluster.',
    done: ({ uuid }) => (location.hash = clusterHref(uuid)),
  });
}

/**
 * @param {Cluster} cluster
 * @param {Features} features
 */
export function openUpgradeDialog(cluster, { coe, driver, upgrade, can_upgrade_all_groups }) {
  /** @param {Template} template */
  const fits = (template) => template.coe === coe && (template.driver ?? driver) === driver;
  openPlanDialog({
    title: `Upgrade ${cluster.name}`,
    action: 'Upgrade',
    // After a failure, the cluster's own template undoes the upgrade.
    fields: [
      templateField((template) => fits(template) && (template.uuid !== cluster.cluster_template_id || cluster.status.endsWith('FAILED')), upgrade?.uuid),
      can_upgrade_all_groups && field('Additional node groups', h('select', { name: 'groups' },
        h('option', { value: '' }, 'Those with the label upgrade_with_cluster'),
        h('option', { value: 'true' }, 'All'),
        h('option', { value: 'false' }, 'None'))),
      batchField(),
    ],
    build: ({ template, groups, batch }) =>
      ['POST', `v1/clusters/${cluster.uuid}/actions/upgrade`, given({ cluster_template: template, all_nodegroups: groups, max_batch_size: batch })],
    message: `Upgrading ${cluster.name}.`,
  });
}

/** @param {Cluster} cluster */
export function openChangeDialog(cluster) {
  // After a failure, sending the cluster's own settings undoes the change.
  const current = cluster.status.endsWith('FAILED') ? { ...cluster, labels: null } : cluster;
  openPlanDialog({
    title: `Change ${cluster.name}`,
    action: 'Change',
    fields: [
      flavorFields(cluster),
      labelsField('One key=value per line. They select add-ons, options and the maintenance window.', cluster.labels, (label) => label.is_changeable),
      batchField(),
    ],
    build: ({ batch, labels, ...values }) =>
      ['PATCH', `v1/clusters/${cluster.uuid}?${new URLSearchParams(given({ max_batch_size: batch }))}`, patchOf(current, { ...values, labels: parsePairs(labels) })],
    message: `Changing ${cluster.name}.`,
  });
}

/** @param {Cluster} cluster */
export function openKeyRotationDialog(cluster) {
  openPlanDialog({
    title: `Rotate all keys of ${cluster.name}`,
    action: 'Rotate keys',
    fields: [h('p', {}, 'Everyone needs a new kubeconfig afterwards, and every token of a service account ends. Pods get new tokens, and workloads are restarted.')],
    build: () => ['POST', `v1/clusters/${cluster.uuid}/actions/rotate-keys`],
    message: `Rotating the keys of ${cluster.name}.`,
  });
}

/** @param {Cluster} cluster */
export function openCaRotationDialog(cluster) {
  openPlanDialog({
    title: `Rotate the CA of ${cluster.name}`,
    action: 'Rotate the CA',
    fields: [h('p', {}, 'Everyone needs a new kubeconfig afterwards. The tokens of service accounts stay valid.')],
    build: () => ['PATCH', `v1/certificates/${cluster.uuid}`],
    message: `Rotating the CA of ${cluster.name}.`,
  });
}

/**
 * @param {Cluster} cluster
 * @param {'Renew the address' | 'Resync'} action
 */
export function openRepairDialog(cluster, action) {
  const resyncs = action === 'Resync';
  openPlanDialog({
    title: `${action}: ${cluster.name}`,
    action,
    fields: [h('p', {}, resyncs ? 'Jeroboam’s records are brought in line with the cloud. No server is changed.'
      : 'The API gets a new floating IP. Everyone needs a new kubeconfig afterwards.')],
    build: () => ['POST', `v1/clusters/${cluster.uuid}/actions/${resyncs ? 'resync' : 'renew-address'}`],
    message: `${action}: accepted.`,
  });
}

/**
 * @param {Cluster} cluster
 * @param {'Hibernate' | 'Wake'} action
 */
export function openHibernationDialog(cluster, action) {
  const wakes = action === 'Wake';
  openPlanDialog({
    title: `${action} ${cluster.name}`,
    action,
    fields: [h('p', {}, wakes ? 'The cluster gets new servers, at its former size.'
      : 'All pods stop, and all servers are deleted. The cluster keeps its address, objects and persistent volumes.')],
    build: () => ['POST', `v1/clusters/${cluster.uuid}/actions/${action.toLowerCase()}`],
    message: `${wakes ? 'Waking' : 'Hibernating'} ${cluster.name}.`,
  });
}

/**
 * @param {Cluster} cluster
 * @param {string} [role] of short-lived credentials
 */
async function downloadKubeconfig(cluster, role) {
  const config = await request('GET', `v1/clusters/${cluster.uuid}/kubeconfig?${new URLSearchParams(given({ role }))}`);
  download(`${cluster.name || cluster.uuid}.kubeconfig`, JSON.stringify(config, null, 2));
}

/**
 * Returns the function that gets a kubeconfig, if the user can have one.
 * @param {Cluster} cluster
 * @param {Features} features
 * @param {Session['allowed']} allowed
 */
export function kubeconfigAction(cluster, features, allowed) {
  if (!features.has_kubeconfig || cluster.api_address === null) return undefined;
  const roles = ['viewer', 'admin'].filter((role) => features.has_short_lived_credentials && allowed[`credential:${role}`]);
  if (roles.length === 0) return allowed['certificate:create'] ? () => downloadKubeconfig(cluster) : undefined;
  return () => openDialog({
    title: 'Download kubeconfig',
    action: 'Download',
    fields: [field('Access', h('select', { name: 'role' },
      roles.map((role) => h('option', { value: role }, `Short-lived: ${role}`)),
      allowed['certificate:create'] && h('option', { value: '' }, 'An administrator’s key that lasts for years')),
    'With short-lived access, kubectl runs jeroboam, which logs in with your cloud credentials.')],
    submit: ({ role }) => downloadKubeconfig(cluster, role),
  });
}
