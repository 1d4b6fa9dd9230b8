// A cluster's containers, and the dialogs that run and edit one.

import { ENGINE_TIMEOUT_MS, createWriter } from './api.js';
import { inCluster } from './classic.js';
import { accepted, openDialog } from './dialog.js';
import { h } from './dom.js';
import { errorText, uncolored } from './format.js';
import { given, pairsField, parsePairs, patchOf, textField } from './inputs.js';
import { addressLink, button, field, listCard, statusBadge, table, toast } from './widgets.js';

/** @import { Cluster, Container, Features, Session } from './api.js' */

export const CONTAINERS_MAX = 200;

/** @param {string} uuid */
export function containerHref(uuid) {
  return `#/containers/${encodeURIComponent(uuid)}`;
}

/**
 * A member of an earlier version reports no state.
 * @param {Container} container
 */
export function stateBadge({ state, status }) {
  return statusBadge(state ?? status);
}

/**
 * Shows the addresses at which a container's ports are published. The protocol above TCP is unknown, so the links guess it from the port.
 * @param {Container} container
 */
export function portList({ ports = [] }) {
  return h('div', {}, ports.flatMap(({ container_port, host_port, protocol, addresses }) => {
    const scheme = [443, 8443].includes(container_port) ? 'https' : 'http';
    const places = addresses.map((address) => (protocol === 'tcp' ? addressLink(`${scheme}://${address}`, address) : address));
    return (places.length > 0 ? places : [host_port]).map((place) => h('code', { class: 'chip' }, place, ` → ${container_port}/${protocol}`));
  }));
}

/** @param {string} text */
function parseVolumes(text) {
  return text.split('\n').map((line) => line.trim()).filter(Boolean).map((line) => {
    const [, name, mount_path, readOnly, size] = /^(?:([^:/]+):)?(\/[^:,]*)(:ro)?(?:,size=(\d+))?$/.exec(line) ?? [];
    if (!mount_path) throw new Error(`The volume “${line}” must have a form such as /data or /data,size=5 or shared:/conf:ro`);
    return { name, mount_path, size, read_only: Boolean(readOnly) };
  });
}

/** @param {string} text */
function parsePorts(text) {
  return text.split(/[\s,]+/).filter(Boolean).map((port) => {
    const [, host_port, container_port, protocol] = /^(?:(\d+):)?(\d+)(?:\/(tcp|udp))?$/.exec(port) ?? [];
    if (!container_port) throw new Error(`The port “${port}” must have a form such as 80, 30080:80 or 53/udp`);
    return { container_port, host_port, protocol };
  });
}

function servingFields() {
  const policies = [['no', 'Never'], ['on-failure', 'After a failure'], ['always', 'Always']];
  return [
    field('Volumes', h('textarea', { name: 'volumes', rows: 2, spellcheck: 'false', autocapitalize: 'none' }),
      'Optional. One per line, such as /data or /data,size=5 (in GB) or shared:/conf:ro. Only a named volume outlives the container.'),
    field('Restart', h('select', { name: 'restart_policy' }, policies.map(([value, label]) => h('option', { value }, label)))),
    textField('Replicas', 'replicas', { type: 'number', min: 1, max: 32, placeholder: 1 }),
    textField('Health check', 'check', {}, 'Optional. A program with arguments that exits with 0 while the container is healthy.'),
    textField('Registry user', 'username', {}, 'Optional. For a registry that needs a login.'),
    textField('Registry password', 'password', { type: 'password', autocomplete: 'new-password' }),
  ];
}

/**
 * @param {Cluster} cluster
 * @param {Features} features
 */
function openRunDialog(cluster, features) {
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
      textField('Ports', 'ports', {}, 'Optional. Such as 80, 31080:80 or 53/udp. Without a host port, a free one is assigned.'),
      ...(features.coe === 'mesos' ? [] : servingFields()),
    ],
    async submit({ environment, ports = '', volumes = '', check = '', username = '', password = '', ...values }) {
      const { uuid } = await write('POST', 'v1/containers', {
        ...given(values), ...inCluster(cluster.uuid), environment: parsePairs(environment), ports: parsePorts(ports), volumes: parseVolumes(volumes),
        ...(check.trim() && { health_check: { command: check } }),
        ...((username || password) && { registry: { username: username.trim(), password } }),
      });
      // The container exists now, so its own page is the place to try again.
      location.hash = containerHref(uuid);
      write('PUT', `v1/containers/${uuid}/start`).then(() => accepted(`Started ${values.name}.`), (error) => toast(errorText(error), 'bad'));
    },
  });
}

/** @param {Container} container */
export function openEditDialog(container) {
  const write = createWriter(ENGINE_TIMEOUT_MS);
  const name = container.name || container.uuid;
  const current = { ...container, environment: container.environment ?? {}, replicas: container.replicas ?? 1 };
  openDialog({
    title: `Edit ${name}`,
    action: 'Save',
    fields: [
      h('p', {}, 'Any change but the number of replicas replaces them, one at a time. Only the data in their volumes stays.'),
      textField('Image', 'image', { required: true, value: current.image }),
      // The page behind the dialog has a field named `command`, and a name gives the field's ID.
      textField('Command', 'line', { value: current.command }, 'Optional. Words are quoted as in a shell.'),
      textField('Memory', 'memory', { value: current.memory }, 'Optional. A limit such as 64m.'),
      textField('Replicas', 'replicas', { type: 'number', min: 1, max: 32, required: true, value: current.replicas }),
      pairsField('Environment', 'environment', 'One key=value per line.', current.environment),
    ],
    async submit({ environment, line, ...values }) {
      // An input drops the line breaks of its value, which is no edit.
      const isEdited = line !== (current.command ?? '').replaceAll(/[\r\n]/g, '');
      const wanted = { ...values, command: isEdited ? line : undefined, environment: parsePairs(environment) };
      await write('PATCH', `v1/containers/${container.uuid}`, patchOf(current, wanted));
      accepted(`Updating ${name}.`);
    },
  });
}

/**
 * @param {{cluster: Cluster, features: Features, containers?: Container[]}} data
 * @param {Session['allowed']} allowed
 */
export function containerCard({ cluster, features, containers }, allowed) {
  const canRun = allowed['container:create'] && allowed['container:start'] && features.can_run_containers;
  return listCard('Containers', containers, canRun && button('Run container', () => openRunDialog(cluster, features)), (all) => [
    table(all.toSorted((a, b) => Number(!a.problem) - Number(!b.problem)), (container) => container.uuid, [
      ['Name', ({ uuid, name }) => h('a', { class: 'name', href: containerHref(uuid) }, name || uuid)],
      ['State', (container) => [stateBadge(container), container.problem && h('p', { class: 'cause' }, uncolored(container.problem.cause))]],
      ['Image', (container) => h('code', { class: 'image' }, container.image)],
      ['Command', (container) => container.command && h('code', {}, container.command)],
      ['Ports', (container) => container.ports && portList(container)],
    ]),
    all.length === CONTAINERS_MAX && h('p', { class: 'none' }, `Only the newest ${CONTAINERS_MAX} are shown.`),
  ]);
}
