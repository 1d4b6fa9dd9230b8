// What runs in a Kubernetes cluster, whoever has created it: the requests on its nodes, and the workloads that fail.

import { meter } from './charts.js';
import { h } from './dom.js';
import { compareVersions, count, errorText } from './format.js';
import { badge, card } from './widgets.js';

/** @import { Reader } from './api.js' */
/**
 * @typedef {{millicores: number, memory_bytes: number}} Amount
 * @typedef {{name: string, version: string | null, allocatable: Amount, requested: Amount}} NodeUse
 * @typedef {{namespace: string, kind: string, name: string, cause: string, pod: string | null}} FailingWorkload
 * @typedef {{nodes: NodeUse[], failing: FailingWorkload[], failing_count: number}} Inspection
 * @typedef {{found?: Inspection, obstacle?: string}} InspectionState neither is set during the first read
 */

/** The owner shares an inspection for this long. */
const INTERVAL_MS = 10_000;
/** From this share on, a further pod may find no room. */
const CROWDED = 0.9;

/** @type {Record<keyof Amount, {unit: string, size: number}>} */
const UNITS = { millicores: { unit: 'CPU', size: 1000 }, memory_bytes: { unit: 'GiB', size: 2 ** 30 } };

/** Reads beside the page, which must not wait for a cluster whose API is slow or down. */
export class InspectionLoader {
  /** @type {InspectionState} */
  state = {};
  #dueAt = 0;

  /**
   * @param {Reader} reader
   * @param {string} cluster
   * @param {() => void} loaded
   */
  async refresh(reader, cluster, loaded) {
    if (performance.now() < this.#dueAt) return;
    this.#dueAt = Infinity;
    try {
      const found = await reader.getIfAllowed(`console/clusters/${cluster}/inspection`);
      this.state = found ? { found } : { obstacle: 'The policy does not let you look into this cluster.' };
    } catch (error) {
      this.state = { obstacle: `The cluster’s pods could not be read: ${errorText(error)}` };
    }
    this.#dueAt = performance.now() + INTERVAL_MS;
    loaded();
  }
}

/**
 * @param {NodeUse[]} nodes
 * @param {keyof Amount} resource
 */
export function usage(nodes, resource) {
  /** @param {'requested' | 'allocatable'} part */
  const sum = (part) => nodes.reduce((total, node) => total + node[part][resource], 0);
  const { unit, size } = UNITS[resource];
  /** @param {number} amount */
  const figure = (amount) => Number((amount / size).toFixed(1)).toLocaleString('en');
  const requested = sum('requested');
  const allocatable = sum('allocatable');
  const share = allocatable > 0 ? requested / allocatable : 0;
  /** @type {import('./widgets.js').Tone} */
  const tone = share >= CROWDED ? 'warn' : 'busy';
  return { requested, allocatable, share, tone, text: `${figure(requested)} of ${figure(allocatable)} ${unit}` };
}

/**
 * @param {NodeUse[]} nodes
 * @param {keyof Amount} resource
 */
export function usageMeter(nodes, resource) {
  const { text, requested, allocatable, tone } = usage(nodes, resource);
  return nodes.length > 0 ? meter(text, requested, allocatable, tone) : null;
}

/**
 * Returns the nodes' versions, the oldest first.
 * @param {NodeUse[]} nodes
 */
export function versionsOf(nodes) {
  return [...new Set(nodes.flatMap(({ version }) => version ?? []))].sort(compareVersions);
}

/**
 * @param {NodeUse[]} nodes
 * @param {string | null} masters their version, which may have a distributor's suffix
 */
export function isBehind(nodes, masters) {
  const [oldest] = versionsOf(nodes);
  const [release] = masters?.split(/[-+]/) ?? [];
  return oldest !== undefined && release !== undefined && compareVersions(oldest, release) < 0;
}

/**
 * @param {NodeUse[]} nodes
 * @param {string | null} masters
 */
export function versionCell(nodes, masters) {
  const versions = versionsOf(nodes).map((version) => h('span', { class: 'term' }, version));
  return versions.length > 0 ? h('div', { class: 'subject' }, versions, isBehind(nodes, masters) && badge('warn', 'Behind')) : null;
}

/** @param {InspectionState} state */
export function failingCard({ found, obstacle }) {
  const title = 'Failing workloads';
  if (!found) return card(title, obstacle ? badge('warn', 'Not checked') : 'Checking…', obstacle && h('p', { class: 'none' }, obstacle));
  const { failing, failing_count } = found;
  if (failing_count === 0) return card(title, 'None', h('p', { class: 'none' }, 'No pod, Deployment or Job of any namespace fails.'));
  /** @param {FailingWorkload} workload */
  const command = ({ namespace, kind, name, pod }) => `kubectl -n ${namespace} describe ${pod ? `pod/${pod}` : `${kind.toLowerCase()}/${name}`}`;
  return card(title, badge('bad', count(failing_count, 'workload')),
    h('ul', { class: 'findings' }, failing.map((workload) => h('li', { 'data-key': `${workload.namespace}/${workload.kind}/${workload.name}` },
      h('div', { class: 'subject' }, h('span', { class: 'muted' }, workload.kind), h('span', { class: 'name' }, `${workload.namespace}/${workload.name}`)),
      h('div', { class: 'diagnosis' }, h('p', {}, workload.cause), h('p', { class: 'muted' }, h('code', {}, command(workload))))))),
    failing_count > failing.length && h('p', { class: 'none' }, `Only the first ${failing.length} are shown.`));
}
