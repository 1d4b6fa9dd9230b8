// A cluster's pods, services and replication controllers.

import { newestInCluster } from './classic.js';
import { h } from './dom.js';
import { count } from './format.js';
import { badge, card, problemText, statusBadge, table } from './widgets.js';

/** @import { Problem, Reader } from './api.js' */
/**
 * @typedef {{uuid: string, name: string, problem?: Problem, status?: string, host?: string | null, images?: string[], replicas?: number,
 *   ip?: string | null, ports?: {port?: number}[]}} Workload
 */

/** Each collection, and the name of one of its objects. */
export const WORKLOAD_KINDS = Object.entries({ pods: 'Pod', services: 'Service', rcs: 'Replication controller' });
const ROWS_MAX = 100;

/**
 * @param {Reader} reader
 * @param {string} cluster
 */
export function loadWorkloads(reader, cluster) {
  return Promise.all(WORKLOAD_KINDS.map(async ([collection, kind]) => {
    /** @type {(filter: string) => Promise<Workload[] | undefined>} */
    const read = async (filter) => (await reader.getIfAllowed(newestInCluster(collection, cluster, ROWS_MAX) + filter))?.[collection];
    const newest = await read('');
    const isFull = newest?.length === ROWS_MAX;
    const failing = (isFull && (await read('&problem=true'))) || [];
    const rows = new Map([...failing, ...(newest ?? [])].map((row) => [row.uuid, { ...row, kind }]));
    const plural = `${kind.toLowerCase()}s`;
    const remark = newest ? isFull && `Beyond the newest ${ROWS_MAX} ${plural}, only those with a problem are shown.` : `You may not see its ${plural}.`;
    return { rows: [...rows.values()], remark };
  }));
}

/**
 * Only a pod has a status, and that is `Running` in a crash loop.
 * @param {Workload} workload
 */
export function workloadBadge({ problem, status }) {
  if (problem && status !== 'Failed') return badge('warn', 'Needs attention');
  return status ? statusBadge(status) : badge('neutral', 'No problem reported');
}

/** @param {Workload} workload */
function placement({ host, replicas, ip, ports }) {
  if (ports) return h('code', {}, ports.map(({ port }) => [ip, port].filter(Boolean).join(' port ')).join(', '));
  return replicas === undefined ? host && `On ${host}` : count(replicas, 'replica');
}

/** @param {Awaited<ReturnType<typeof loadWorkloads>>} lists */
export function workloadCard(lists) {
  const rows = lists.flatMap((list) => list.rows).sort((a, b) => Number(!a.problem) - Number(!b.problem));
  const remarks = [...lists.map((list) => list.remark), 'This list has only the workloads that were created through Jeroboam’s API.'];
  return card('Workloads', null,
    rows.length > 0 && table(rows, (row) => row.uuid, [
      ['Name', (row) => h('span', { class: 'name' }, row.name)],
      ['Kind', (row) => row.kind],
      ['State', (row) => [workloadBadge(row), row.problem && h('div', { class: 'cause' }, problemText(row.problem))]],
      ['Images', (row) => row.images && h('code', {}, row.images.join(', '))],
      ['Detail', placement],
    ]),
    h('p', { class: 'none' }, remarks.filter(Boolean).join(' ')));
}
