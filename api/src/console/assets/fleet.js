// All clusters that the user can list, counted: the operator's page by version and health with the upgrades, and the links above the list.

import { createWriter } from './api.js';
import { describe, legend, stackedBar } from './charts.js';
import { accepted, openConfirmDialog, openDialog } from './dialog.js';
import { h, patch } from './dom.js';
import { compareVersions, count, words } from './format.js';
import { given, textField } from './inputs.js';
import { keepFresh } from './live.js';
import { actions, badge, button, card, clusterHref, emptyState, tile } from './widgets.js';

/** @import { NamedTemplate, Reader } from './api.js' */
/** @import { Segment } from './charts.js' */
/**
 * @typedef {{coe: string, version: string | null, clusters: Record<string, number>}} VersionCount
 * @typedef {{template: NamedTemplate, successor: NamedTemplate, clusters: number, has_fleet_upgrade: boolean}} Succession
 * @typedef {Record<'total' | 'problems' | 'workloads_failing' | 'groups_behind' | 'upgradable', number> &
 *   {versions: VersionCount[], successions: Succession[]}} Fleet
 * @typedef {{cluster: string, reason: string | null}} FleetMember
 * @typedef {{status: string, waves: number, succeeded: number, running: FleetMember[], failed: FleetMember[],
 *   waiting: Record<string, number>}} FleetUpgrade
 * @typedef {Succession & {progress: FleetUpgrade | null}} Upgrade
 */

const UPGRADES_MAX = 20;
const FAILURES_MAX = 5;

/** @type {Record<string, Omit<Segment, 'amount'>>} */
const CONDITIONS = {
  failed: { label: 'Failed', tone: 'bad' },
  unhealthy: { label: 'Unhealthy', tone: 'warn' },
  workloads_failing: { label: 'With failing workloads', tone: 'notable' },
  in_progress: { label: 'In progress', tone: 'busy' },
  unknown: { label: 'Unknown', tone: 'neutral' },
  hibernated: { label: 'Hibernated', tone: 'idle' },
  healthy: { label: 'Healthy', tone: 'good' },
};

/** @type {{field: 'problems' | 'workloads_failing' | 'groups_behind' | 'upgradable', label: string, filter: string, tone: string}[]} */
const ATTENTION = [
  { field: 'problems', label: 'Failed or unhealthy', filter: 'problem=true', tone: 'bad' },
  { field: 'workloads_failing', label: 'Failing workloads', filter: 'finding=workloads-failing', tone: 'bad' },
  { field: 'groups_behind', label: 'Group behind', filter: 'finding=group-behind', tone: 'warn' },
  { field: 'upgradable', label: 'Upgrade available', filter: 'upgradable=true', tone: 'busy' },
];

/** @type {(change: import('./live.js').Change) => boolean} */
const relevant = ({ object }) => ['cluster', 'fleet', 'template'].includes(object);

/**
 * Returns the links that filter the list. One whose filter would select nothing is left out.
 * @param {AbortSignal} signal
 */
export function attentionLinks(signal) {
  const element = h('div', { class: 'attention' });
  /** @type {Fleet | undefined} */
  let last;
  let query = new URLSearchParams();
  /** @param {Fleet} fleet */
  function view(fleet) {
    const isActive = (/** @type {string} */ filter) => String(query).split('&').includes(filter);
    const links = ATTENTION.filter(({ field, filter }) => fleet[field] > 0 || isActive(filter)).map(({ field, label, filter, tone }) =>
      h('a', { class: `badge ${tone}`, href: `#/clusters?${filter}`, 'aria-current': isActive(filter) && 'true' }, `${label}: ${fleet[field].toLocaleString('en')}`));
    if (query.has('coe_version')) links.push(h('a', { class: 'badge neutral', 'aria-current': 'true' }, `Version ${query.get('coe_version')}`));
    const all = h('a', { class: 'badge neutral', href: '#/clusters' }, `All: ${fleet.total.toLocaleString('en')}`);
    return [links.length > 0 && h('nav', { class: 'subject', 'aria-label': 'Filters' }, all, links)];
  }
  void keepFresh(element, signal, { load: async (reader) => (last = await reader.get('console/fleet')), view, relevant });
  return {
    element,
    /** @param {URLSearchParams} wanted the list's */
    show(wanted) {
      query = wanted;
      const shown = element.querySelector(':scope > .stack');
      if (last && shown) patch(shown, view(last));
    },
  };
}

/** @param {VersionCount} row */
function totalOf({ clusters }) {
  return Object.values(clusters).reduce((sum, amount) => sum + amount, 0);
}

/** @param {Fleet} fleet */
function versionCard({ total, versions }) {
  const largest = Math.max(...versions.map(totalOf));
  const rest = total - versions.reduce((sum, row) => sum + totalOf(row), 0);
  const sorted = versions.toSorted((one, other) => one.coe.localeCompare(other.coe) || compareVersions(other.version ?? '', one.version ?? ''));
  const rows = sorted.map((row) => {
    const segments = Object.entries(CONDITIONS).map(([name, look]) => ({ ...look, amount: row.clusters[name] ?? 0 }));
    const version = row.version ? h('a', { class: 'name', href: `#/clusters?${new URLSearchParams({ coe_version: row.version })}` }, row.version) : 'no version yet';
    return h('li', { 'data-key': `${row.coe} ${row.version}` },
      h('span', {}, h('span', { class: 'muted' }, `${row.coe} `), version),
      h('b', {}, totalOf(row).toLocaleString('en')),
      stackedBar(segments, largest),
      h('span', { class: 'muted' }, describe(segments.filter(({ tone }) => tone !== 'good'))));
  });
  return card('Versions', count(total, 'cluster'),
    h('ul', { class: 'chart' }, rows),
    rest > 0 && h('p', { class: 'none' }, `Rarer versions have ${count(rest, 'further cluster')}.`),
    legend(Object.values(CONDITIONS)));
}

/** @param {Succession} succession */
function openStartDialog({ template, successor }) {
  const write = createWriter();
  openDialog({
    title: `Upgrade all clusters of ${template.name}`,
    action: 'Start',
    fields: [
      h('p', {}, `Their nodes are replaced with those of ${successor.name}, in waves. Only healthy clusters with a maintenance window take part.`),
      h('div', { class: 'pair' },
        textField('First wave', 'first_wave', { type: 'number', min: 1, placeholder: 1 }),
        textField('Largest wave', 'max_wave', { type: 'number', min: 1, placeholder: 50 })),
      textField('Tolerated failures', 'max_failures', { type: 'number', min: 0, placeholder: 0 }),
    ],
    async submit(limits) {
      await write('POST', `v1/jeroboam/catalog/${template.uuid}/upgrade`, given(limits));
      accepted('The fleet upgrade has started.');
    },
  });
}

/** @param {FleetUpgrade} progress */
function progressView({ succeeded, running, failed, waiting }) {
  /** @type {Segment[]} */
  const segments = [
    { label: 'Upgraded', tone: 'good', amount: succeeded },
    { label: 'Running', tone: 'busy', amount: running.length },
    { label: 'Failed', tone: 'bad', amount: failed.length },
    { label: 'Waiting', tone: 'idle', amount: Object.values(waiting).reduce((sum, amount) => sum + amount, 0) },
  ];
  return [
    h('p', {}, describe(segments) || 'No cluster needs it.'),
    stackedBar(segments, segments.reduce((sum, { amount }) => sum + amount, 0)),
    ...Object.entries(waiting).map(([reason, amount]) => h('p', { class: 'muted' }, `${amount.toLocaleString('en')} waiting: each ${reason}.`)),
    ...failed.slice(0, FAILURES_MAX).map(({ cluster, reason }) => h('p', {}, h('a', { href: clusterHref(cluster) }, 'Failed'), reason && `: ${reason}`)),
  ];
}

/** @param {Upgrade} upgrade */
function upgradeRow(upgrade) {
  const { template, successor, clusters, progress } = upgrade;
  const isRunning = progress?.status === 'RUNNING';
  const stop = () => openConfirmDialog({
    title: `Stop the upgrade of ${template.name}`, action: 'Stop', text: 'The running upgrades end, and no further wave starts.',
    method: 'DELETE', path: `v1/jeroboam/catalog/${template.uuid}/upgrade`,
  });
  const tone = progress?.status === 'HALTED' ? 'bad' : 'neutral';
  return h('li', { 'data-key': template.uuid },
    h('div', { class: 'subject' }, h('span', { class: 'name' }, template.name), '→', h('span', { class: 'name' }, successor.name),
      badge(isRunning ? 'busy' : tone, words(progress?.status ?? 'not started'))),
    h('div', { class: 'progress' }, progress ? progressView(progress) : h('p', {}, `${count(clusters, 'cluster')} on the earlier template.`)),
    actions(isRunning ? button('Stop', stop, { of: template.name }) : button('Start', () => openStartDialog(upgrade), { of: template.name })));
}

/** @param {Reader} reader */
async function load(reader) {
  /** @type {Fleet} */
  const fleet = await reader.get('console/fleet');
  const shown = fleet.successions.toSorted((one, other) => other.clusters - one.clusters).slice(0, UPGRADES_MAX);
  /** @type {Upgrade[]} */
  const upgrades = [];
  // One at a time, because each reads all clusters of its template.
  for (const succession of shown) {
    const progress = succession.has_fleet_upgrade ? await reader.getIfAllowed(`v1/jeroboam/catalog/${succession.template.uuid}/upgrade`) : null;
    upgrades.push({ ...succession, progress });
  }
  return { fleet, upgrades };
}

/** @param {Awaited<ReturnType<typeof load>>} data */
function view({ fleet, upgrades }) {
  if (fleet.total === 0) return [emptyState('No clusters yet', 'Their versions and their health appear here.')];
  const isCut = fleet.successions.length > upgrades.length;
  return [
    h('div', { class: 'tiles' }, ATTENTION.map(({ field, label, filter }) =>
      tile(label, h('a', { href: `#/clusters?${filter}` }, fleet[field].toLocaleString('en')), `of ${count(fleet.total, 'cluster')}`))),
    versionCard(fleet),
    card('Upgrades', isCut && `The largest ${UPGRADES_MAX}`, upgrades.length > 0 ? h('ul', { class: 'findings upgrades' }, upgrades.map(upgradeRow))
      : h('p', { class: 'none' }, 'The version catalog names no successor for a template that is in use.')),
  ];
}

/**
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function fleetPage(signal) {
  const content = h('div', { class: 'stack' });
  void keepFresh(content, signal, { load, view, relevant });
  return { content: [h('h1', {}, 'Fleet'), content] };
}
