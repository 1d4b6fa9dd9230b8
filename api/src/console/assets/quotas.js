// The project's limits, and how much of each it uses.

import { listAll } from './api.js';
import { h } from './dom.js';
import { keepFresh } from './live.js';
import { badge, table } from './widgets.js';

/** @import { Reader, Session } from './api.js' */

/** @type {[label: string, resource: string, list?: string][]} */
const RESOURCES = [
  ['Clusters', 'Cluster'],
  ['Templates', 'ClusterTemplate', 'clustertemplates/detail'],
  ['Additional node groups', 'NodeGroup'],
  ['Containers', 'Container', 'containers'],
  ['Pods', 'Pod', 'pods'],
  ['Services', 'Service', 'services'],
  ['Replication controllers', 'ReplicationController', 'rcs'],
];

/**
 * Returns the number of the project's objects, or undefined if the API does not tell.
 * @param {Reader} reader
 * @param {Session} session
 * @param {typeof RESOURCES[number]} resource
 * @returns {Promise<number | undefined>}
 */
async function usage(reader, { project_id, all_projects }, [, resource, list]) {
  if (resource === 'Cluster') return (await reader.getIfAllowed(`v1/stats?${new URLSearchParams({ project_id })}`))?.clusters;
  if (!list || all_projects) return undefined;
  const { rows, isWhole } = await listAll((path) => reader.getIfAllowed(path), `${list}?sort_key=id`);
  // Only templates are also listed from other projects, and only they name theirs.
  return isWhole ? rows.filter((row) => (row.project_id ?? project_id) === project_id).length : undefined;
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function quotaPage(session, signal) {
  const results = h('div', { class: 'stack' });
  void keepFresh(results, signal, {
    async load(reader) {
      const rows = [];
      // One after the other, to stay within the project's rate limit.
      for (const resource of RESOURCES) {
        const { hard_limit } = await reader.get(`v1/quotas/${encodeURIComponent(session.project_id)}/${resource[1]}`);
        rows.push({ label: resource[0], limit: Number(hard_limit), used: await usage(reader, session, resource) });
      }
      return rows;
    },
    view: (rows) => [h('div', { class: 'card' }, table(rows, (row) => row.label, [
      ['Resource', (row) => row.label],
      ['Used', ({ used, limit }) => (used !== undefined && limit >= 0 && used >= limit ? badge('warn', `${used}: the limit is reached`) : used)],
      ['Limit', ({ limit }) => (limit < 0 ? 'None' : limit)],
    ]))],
    relevant: () => false,
    intervalMs: 60_000,
  });
  const remark = `Project ${session.project_name || session.project_id}. The cloud has its own quotas for servers, volumes and addresses.`;
  return { content: [h('div', {}, h('h1', {}, 'Quotas'), h('p', { class: 'muted' }, remark)), results] };
}
