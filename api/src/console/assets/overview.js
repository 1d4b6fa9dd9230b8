// The operator's page: problems, then quorum, members and ownership. Those are the member's own state, because they are needed most without a quorum.

import { h } from './dom.js';
import { ago, count, words } from './format.js';
import { keepFresh } from './live.js';
import { OwnershipMap } from './ownership-map.js';
import { problemCard } from './problems.js';
import { badge, card, notice, relativeTime, table, tile } from './widgets.js';

/** @import { Member, Session } from './api.js' */
/** @import { Summary } from './ownership-map.js' */
/** @import { Tone } from './widgets.js' */
/** @typedef {{member: number, name: string, leader: number | null, term: number, applied: number, voters: number[], cluster_version: number,
 *   unready: string | null, conditions: Condition[], newest_backup_s: number | null}} Status */
/** @typedef {{severity: 'alarm' | 'warning', kind: string, member: number | null, problem: string, remedy: string}} Condition */

/** No event reports that a member is down, so the members are polled. */
const MEMBERS_INTERVAL_MS = 2000;

/** The summary reads every cluster. Without an event, it is reloaded only this often. */
const SUMMARY_INTERVAL_MS = 30_000;

/**
 * @param {Status} status
 * @param {Member[]} members
 * @returns {{tone: Tone, up: number, text: string}}
 */
function quorum(status, members) {
  const up = members.filter((member) => member.up && status.voters.includes(member.member)).length;
  const spare = up - Math.floor(status.voters.length / 2) - 1;
  if (spare < 0) return { tone: 'bad', up, text: 'No quorum' };
  if (status.leader === null) return { tone: 'bad', up, text: 'No leader' };
  if (status.unready !== null) return { tone: 'bad', up, text: 'Not ready' };
  return spare === 0 ? { tone: 'warn', up, text: 'Cannot lose a voter' } : { tone: 'good', up, text: `Can lose ${count(spare, 'voter')}` };
}

/** @param {Status} status */
function backupTile({ conditions, newest_backup_s }) {
  /** @param {string} kind */
  const has = (kind) => conditions.some((condition) => condition.kind === kind);
  const hasBackup = typeof newest_backup_s === 'number';
  const value = hasBackup ? ago(Date.now() - 1000 * newest_backup_s) : 'None';
  if (has('backup_stale')) return tile('Last backup', value, badge('bad', 'Stale'));
  if (has('backup_failed')) return tile('Last backup', value, badge('warn', 'The last attempt failed'));
  if (has('no_backups')) return tile('Last backup', value, badge('warn', 'Not scheduled'));
  return tile('Last backup', value, hasBackup && badge('good', 'On schedule'));
}

/** @param {Condition} condition */
function conditionNotice({ severity, problem, remedy }) {
  return notice(severity === 'alarm' ? 'bad' : 'warn', `${words(severity)}: ${problem}. Remedy: ${remedy}.`);
}

/**
 * @param {Member} member
 * @param {Condition[]} conditions of all members
 */
function stateBadge({ member, up, draining }, conditions) {
  const own = conditions.filter((condition) => condition.member === member);
  const alarms = own.filter(({ severity }) => severity === 'alarm').length;
  if (!up) return badge('bad', 'Down');
  if (alarms > 0) return badge('bad', `Up, ${count(alarms, 'alarm')}`);
  if (draining) return badge('warn', 'Draining');
  return own.length > 0 ? badge('warn', `Up, ${count(own.length, 'warning')}`) : badge('good', 'Up');
}

/**
 * @param {{status: Status, members: Member[], summary: Summary}} data
 * @param {OwnershipMap} map
 */
function view({ status, members, summary }, map) {
  const { tone, up, text } = quorum(status, members);
  /** @param {string} condition */
  const clusters = (condition) => summary.counts.reduce((sum, row) => sum + (row.condition === condition ? row.clusters : 0), 0);
  const [failed, running] = [clusters('failed'), clusters('in_progress')];
  const leader = tone === 'bad' ? undefined : members.find((member) => member.member === status.leader);
  const down = members.filter((member) => !member.up).map((member) => member.name);
  /** @param {Member} member */
  const state = (member) => stateBadge(member, status.conditions);
  const failures = h('a', { href: '#/clusters?status=failed' }, badge('bad', `${failed.toLocaleString('en')} failed`));
  return [
    h('div', { class: 'problem stack' },
      tone === 'bad' && notice('bad', `${text}: ${status.name} cannot accept changes, and its data may be outdated.`),
      down.length > 0 && notice('warn', `${count(down.length, 'member')} down: ${down.join(', ')}. Check the service and its network.`),
      ...status.conditions.map(conditionNotice)),
    h('div', { class: 'tiles' },
      tile('Quorum', `${up} of ${count(status.voters.length, 'voter')}`, badge(tone, text)),
      backupTile(status),
      tile('Clusters', h('a', { href: '#/fleet' }, summary.total.toLocaleString('en')), failed > 0 && failures, `${running.toLocaleString('en')} in progress`),
      tile('Leader', leader?.name ?? 'None', `Term ${status.term}, log index ${status.applied.toLocaleString('en')}`)),
    map.view(summary, members, state),
    h('div', { class: 'columns wide-first' },
      card('Members', `Cluster version ${status.cluster_version}`, table(members, (member) => member.member, [
        ['Name', (member) => h('b', {}, member.name)],
        ['State', state],
        ['Role', (member) => (member === leader ? 'Leader' : words(member.role))],
        ['Zone', (member) => member.zone || null],
        ['API address', (member) => h('code', {}, member.api_address)],
        ['Version', (member) => member.program],
        ['Started', (member) => relativeTime(member.started_at)],
      ])),
      map.recentMoves(summary, members)),
  ];
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function overview(session, signal) {
  const content = h('div', { class: 'stack' });
  const map = new OwnershipMap(content, signal);
  /** @type {{summary: Summary, at: number} | undefined} */
  let cached;
  void keepFresh(content, signal, {
    async load(reader, changed) {
      const fresh = !changed && cached && performance.now() - cached.at < SUMMARY_INTERVAL_MS ? cached : undefined;
      cached = undefined;
      const [status, { members }, summary] = await Promise.all([
        reader.getLocal('v1/jeroboam/status'),
        reader.getLocal('v1/jeroboam/members'),
        fresh?.summary ?? reader.getLocal('v1/jeroboam/ownership/summary'),
      ]);
      cached = fresh ?? { summary, at: performance.now() };
      return { status, members, summary };
    },
    view: (data) => view(data, map),
    relevant: (change) => change.cluster !== null,
    intervalMs: MEMBERS_INTERVAL_MS,
    animate: (draw) => map.animate(draw),
  });
  return { content: [h('h1', {}, 'Overview'), problemCard(session, signal), content] };
}
