// Dialogs that change a cluster's nodes. A dry run checks the request, and the user confirms its plan.

import { createWriter, request } from './api.js';
import { accepted, openDialog } from './dialog.js';
import { h, patch } from './dom.js';
import { words } from './format.js';
import { table } from './widgets.js';

/** @import { Child } from './dom.js' */
/**
 * @typedef {{action: string, nodegroup: string, old_name: string | null, new_name: string | null, flavor: string | null}} PlannedServer
 * @typedef {{operation: {roll: {batch: string[], waiting: string[]} | null} | null,
 *   plan: {servers: PlannedServer[], quota: Record<string, number | null>, api_pause: boolean} | null, differences?: string[]}} DryRun
 */

/** @type {Record<string, string>} */
const QUOTAS = { instances: 'servers', cores: 'cores', ram_mb: 'MB of RAM', volumes: 'volumes', gigabytes: 'GB of volumes', floating_ips: 'floating IPs' };

/**
 * Returns nothing if no server and no record is known to be affected.
 * @param {DryRun} dryRun
 * @returns {Node[]}
 */
function describe({ operation, plan, differences }) {
  if (differences) return differences.map((difference) => h('p', {}, difference));
  if (!plan) {
    const nodes = [...(operation?.roll?.batch ?? []), ...(operation?.roll?.waiting ?? [])];
    return nodes.length === 0 ? [] : [h('p', {}, 'These nodes are replaced or removed: ', h('code', {}, nodes.join(', ')))];
  }
  if (plan.servers.length === 0) return [];
  const needed = Object.entries(plan.quota).filter(([, amount]) => amount !== 0).map(([name, amount]) => `${amount ?? 'an unknown number of'} ${QUOTAS[name] ?? name}`);
  return [
    table([...plan.servers.entries()], ([position]) => position, [
      ['Action', ([, server]) => words(server.action)],
      ['Node', ([, server]) => [...new Set([server.old_name, server.new_name])].filter(Boolean).join(' → ')],
      ['Flavor', ([, server]) => server.flavor],
    ]),
    h('p', { class: 'muted' }, needed.length > 0 ? `Further quota needed: ${needed.join(', ')}.` : 'It needs no further quota.'),
    ...(plan.api_pause ? [h('p', {}, 'The cluster’s API stops for some minutes.')] : []),
  ];
}

/**
 * @param {object} options
 * @param {string} options.title
 * @param {string} options.action
 * @param {boolean} [options.danger]
 * @param {Child[]} options.fields
 * @param {(values: Record<string, string>) => [method: string, path: string, body?: unknown]} options.build
 * @param {string} options.message shown once the request is accepted
 * @param {(response: any) => void} [options.done]
 */
export function openPlanDialog({ build, message, done, fields, ...options }) {
  const write = createWriter();
  const plan = h('div', { class: 'plan stack', role: 'status', 'aria-label': 'Plan' });
  /** The request that has passed its dry run. Sending it again, as after a lost response, needs no second one. */
  let checked = '';
  const dialog = openDialog({
    ...options,
    fields: [...fields, plan],
    async submit(values) {
      const [method, path, body] = build(values);
      const wanted = JSON.stringify([method, path, body]);
      if (checked !== wanted) {
        const edits = editCount;
        const effects = describe(await request(method, path, { body, headers: { 'Jeroboam-Dry-Run': 'true' } }));
        // The user has gone on typing, or has cancelled.
        if (edits !== editCount || !dialog.open) return false;
        checked = wanted;
        if (effects.length > 0) {
          patch(plan, h('h3', {}, 'Plan'), effects, h('p', {}, `Nothing has been changed yet. Press “${options.action}” again to confirm.`));
          plan.scrollIntoView({ block: 'nearest' });
          return false;
        }
      }
      const response = await write(method, path, body);
      accepted(message);
      done?.(response);
      return true;
    },
  });
  let editCount = 0;
  dialog.addEventListener('input', () => {
    [checked, editCount] = ['', editCount + 1];
    patch(plan);
  });
}
