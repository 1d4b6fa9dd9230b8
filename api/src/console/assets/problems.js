// The problems of clusters, containers and workloads, with their remedies. A user's first page begins with them.

import { Reader, loadOutlines } from './api.js';
import { clusterOf } from './classic.js';
import { containerHref, stateBadge } from './containers.js';
import { h } from './dom.js';
import { count, errorText, sentence } from './format.js';
import { keepFresh } from './live.js';
import { badge, card, clusterHref, problemText, statusBadge } from './widgets.js';
import { WORKLOAD_KINDS, workloadBadge } from './workloads.js';

/** @import { Cluster, Outline, Problem, Session } from './api.js' */
/** @typedef {{href: string, state: Node, problem?: Problem | null, cluster?: string}} Judgement */
/** @typedef {Judgement & {uuid: string, kind: string, name: string, problem: Problem}} Finding */

const ROWS_MAX = 50;
const OUTLINES_MAX = 100;
const UNFOLDED_MAX = 5;
const CAUSES_MAX = 5;

/**
 * Words each case that the API's filter `problem` selects.
 * @param {Cluster} cluster
 * @returns {Problem | null}
 */
export function clusterProblem({ status, status_reason, health_status, findings }) {
  const failing = (findings ?? []).filter(({ warning }) => !warning);
  const lines = failing.slice(0, CAUSES_MAX).map(({ cause, detail }) => (detail ? `${cause}: ${detail}` : cause));
  if (failing.length > CAUSES_MAX) lines.push(`and ${failing.length - CAUSES_MAX} more`);
  if (status.endsWith('FAILED')) {
    return { cause: [status_reason || 'The last operation failed.', ...lines].join('\n'), remedy: 'Remove the cause, then retry the operation on the cluster’s page.' };
  }
  // Nodes are expected to be absent at both ends of a cluster's life.
  if (['CREATE_IN_PROGRESS', 'DELETE_IN_PROGRESS'].includes(status)) return null;
  // An API that does not respond makes the health unknown, not unhealthy.
  const isApiDown = failing.some(({ code }) => code === 'api-unavailable');
  if (health_status === 'HEALTHY' || (health_status !== 'UNHEALTHY' && !isApiDown)) return null;
  // Causes come before their symptoms.
  const remedy = failing[0]?.remedy ?? 'look at the cluster’s events, which show when it began';
  return { cause: lines.join('\n') || 'It was reported as unhealthy without a reason.', remedy: sentence(remedy) };
}

/**
 * @param {Cluster} cluster
 * @param {string} code
 */
export function findingOf({ findings }, code) {
  return findings?.find((finding) => finding.code === code);
}

/**
 * Whether the nodes' readiness is only the last that the cluster's API has reported.
 * @param {Cluster} cluster
 */
export function isReadinessStale(cluster) {
  return findingOf(cluster, 'api-unavailable') !== undefined;
}

/**
 * Tells that something fails inside a cluster, which may be healthy itself.
 * @param {Cluster} cluster
 * @param {Outline} [outline]
 */
export function failingBadge(cluster, outline) {
  if (outline?.failing_containers) return badge('bad', `${count(outline.failing_containers, 'container')} failing`);
  if (findingOf(cluster, 'workloads-failing')) return badge('bad', 'Workloads failing');
  return Boolean(outline?.failing_workloads) && badge('bad', `${count(outline?.failing_workloads ?? 0, 'workload')} failing`);
}

/**
 * @param {Cluster} cluster
 * @returns {Judgement}
 */
function judgeWorkloads(cluster) {
  const finding = findingOf(cluster, 'workloads-failing');
  const problem = finding && { cause: finding.cause, remedy: sentence(finding.remedy) };
  return { href: clusterHref(cluster.uuid, 'workloads'), state: badge('bad', 'Workloads failing'), problem };
}

/** @param {Cluster} cluster */
function conditionBadge({ status, health_status }) {
  if (status.endsWith('FAILED')) return statusBadge(status);
  return badge('warn', health_status === 'UNHEALTHY' ? 'Unhealthy' : 'Health unknown');
}

/**
 * Makes one request for each kind. It never throws, because the page would then keep an earlier "no problems": `gaps` names the unread parts.
 * @param {AbortSignal} signal
 */
async function load(signal) {
  // A reader of its own, because the page around it already has a notice about the quorum.
  const [reader, gaps] = [new Reader(signal), /** @type {string[]} */ ([])];
  /** @type {(path: string, kind: string, judge: (row: any) => Judgement, filter?: string, symptom?: string) => Promise<Finding[]>} */
  const read = async (path, kind, judge, filter = 'problem=true', symptom = 'a problem') => {
    const subject = `${kind.toLowerCase()}s with ${symptom}`;
    try {
      // A full page has `next` even if it is the last, so one more row is requested.
      const response = await reader.get(`v1/${path}?${filter}&sort_dir=desc&limit=${ROWS_MAX + 1}`);
      /** @type {{uuid: string, name: string | null, problem?: Problem}[]} */
      const rows = response[path.replace('/detail', '')].slice(0, ROWS_MAX);
      if (response.next) gaps.push(`Only the newest ${rows.length} ${subject} are listed.`);
      return rows.flatMap((row) => {
        const { problem = row.problem, ...shown } = judge(row);
        return problem ? [{ ...shown, problem, kind, uuid: row.uuid, name: row.name || row.uuid }] : [];
      });
    } catch (error) {
      gaps.push(`The ${subject} could not be read: ${errorText(error)}`);
      return [];
    }
  };
  // Alone, so that only one of the browser's few connections waits for a lost quorum.
  const clusters = await read('clusters/detail', 'Cluster', (row) => ({ href: clusterHref(row.uuid), state: conditionBadge(row), problem: clusterProblem(row) }));
  const others = await Promise.all([
    read('clusters/detail', 'Cluster', judgeWorkloads, 'finding=workloads-failing', 'failing workloads'),
    read('containers', 'Container', (row) => ({ href: containerHref(row.uuid), state: stateBadge(row), cluster: clusterOf(row) })),
    ...WORKLOAD_KINDS.map(([path, kind]) =>
      read(path, kind, (row) => ({ href: clusterHref(clusterOf(row), 'workloads'), state: workloadBadge(row), cluster: clusterOf(row) }))),
  ]);
  if (reader.stale) gaps.push('Without a quorum, new problems are not recorded.');
  const findings = [...clusters, ...others.flat()];
  const homes = [...new Set(findings.flatMap(({ cluster }) => cluster ?? []))].slice(0, OUTLINES_MAX);
  // A problem is worth showing without its cluster's name.
  const outlines = await loadOutlines(reader, homes).catch(() => new Map());
  return { findings: findings.map((finding) => ({ ...finding, cluster: outlines.get(finding.cluster ?? '')?.name })), gaps: gaps.sort() };
}

/** @param {Finding[]} findings */
function findingList(findings) {
  return h('ul', { class: 'findings' }, findings.map(({ href, uuid, kind, name, cluster, state, problem }) => h('li', { 'data-key': href + uuid },
    h('div', { class: 'subject' }, h('span', { class: 'muted' }, kind), h('a', { class: 'name', href }, name),
      cluster && h('span', { class: 'muted name' }, `in ${cluster}`), state),
    problemText(problem))));
}

/**
 * @param {Awaited<ReturnType<typeof load>>} data
 * @param {Session} session
 */
function view({ findings, gaps }, session) {
  const folded = findings.slice(UNFOLDED_MAX);
  const verdict = h('div', { class: 'subject' },
    findings.length > 0 && badge('bad', count(findings.length, 'problem')),
    gaps.length > 0 && badge('warn', 'Not fully checked'),
    findings.length + gaps.length === 0 && badge('good', 'None reported'));
  return [card('Problems', verdict,
    findings.length > 0 && findingList(findings.slice(0, UNFOLDED_MAX)),
    folded.length > 0 && h('details', { class: 'operation', 'data-key': 'more' }, h('summary', {}, `${folded.length} more`), findingList(folded)),
    gaps.length > 0 && h('div', { class: 'padded' }, h('p', { class: 'notice warn', role: 'status' }, gaps.join(' '))),
    session.all_projects && h('p', { class: 'none' }, 'Covers the clusters of all projects, and the containers of your own.'))];
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 */
export function problemCard(session, signal) {
  const content = h('div', { class: 'stack' }, card('Problems', 'Checking…'));
  void keepFresh(content, signal, {
    load: () => load(signal),
    view: (data) => view(data, session),
    relevant: (change) => ['cluster', 'container', 'pod', 'service', 'rc'].includes(change.object),
  });
  return content;
}
