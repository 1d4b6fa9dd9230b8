// A cluster's containers, and the dialog that runs one.

import { ENGINE_TIMEOUT_MS, createWriter } from './api.js';
import { inCluster } from './classic.js';
import { accepted, openDialog } from './dialog.js';
import { h } from './dom.js';
import { errorText } from './format.js';
import { given, pairsField, parsePairs, textField } from './inputs.js';
import { button, listCard, statusBadge, table, toast } from './widgets.js';

/** @import { Cluster, Container, Features, Session } from './api.js' */

export const CONTAINERS_MAX = 200;

/** @param {string} uuid */
function containerHref(uuid) {
  return `#/containers/${encodeURIComponent(uuid)}`;
}

/** @param {Cluster} cluster */
function openRunDialog(cluster) {
  const write = createWriter(ENGINE_TIMEOUT_MS);
  openDialog({
    title: 'Run container',
    action: 'Run',
    fields: [
      textField('Name', 'name', { required: true }),
      textField('Image', 'image', { required: true }, 'It is pulled if it is missing, which may take a while.'),
      textField('Command', 'command', {}, 'Optional. Words are quoted as in a shell.'),
      textField('Memory', 'memory', {}, 'Optional. A limit such as 64m.'),
      pairsField('Environment', 'environment', 'Optional. One key=value per line.'),
    ],
    async submit({ environment, ...values }) {
      const { uuid } = await write('POST', 'v1/containers', { ...given(values), ...inCluster(cluster.uuid), environment: parsePairs(environment) });
      // The container exists now, so its own page is the place to try again.
      location.hash = containerHref(uuid);
      write('PUT', `v1/containers/${uuid}/start`).then(() => accepted(`Started ${values.name}.`), (error) => toast(errorText(error), 'bad'));
    },
  });
}

/**
 * @param {{cluster: Cluster, features: Features, containers?: Container[]}} data
 * @param {Session['allowed']} allowed
 */
export function containerCard({ cluster, features, containers }, allowed) {
  const canRun = allowed['container:create'] && allowed['container:start'] && features.can_run_containers;
  return listCard('Containers', containers, canRun && button('Run container', () => openRunDialog(cluster)), (all) => [
    table(all, (container) => container.uuid, [
      ['Name', ({ uuid, name }) => h('a', { class: 'name', href: containerHref(uuid) }, name || uuid)],
      ['Status', (container) => statusBadge(container.status)],
      ['Image', (container) => h('code', {}, container.image)],
      ['Command', (container) => container.command && h('code', {}, container.command)],
    ]),
    all.length === CONTAINERS_MAX && h('p', { class: 'none' }, `Only the newest ${CONTAINERS_MAX} are shown.`),
  ]);
}
