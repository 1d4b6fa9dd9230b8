// Draws which member owns which cluster: a column per member, and a cell per cluster or, in a large installation, per bucket of clusters.

import { h } from './dom.js';
import { clockTime, count, words } from './format.js';
import { onChange } from './live.js';
import { badge, card, clusterHref } from './widgets.js';

/** @import { Member } from './api.js' */
/**
 * @typedef {{cluster: string, name: string, member: number | null, condition: string}} Owned
 * @typedef {{total: number, counts: {member: number | null, condition: string, clusters: number}[], clusters: Owned[] | null}} Summary
 */

const BUCKETS_MAX = 500;
const MOVES_MAX = 5;
const HIGHLIGHT_MS = 60_000;

/** @type {Record<string, import('./widgets.js').Tone>} */
const TONES = { healthy: 'good', in_progress: 'busy', unhealthy: 'warn', failed: 'bad', unknown: 'neutral' };

/** The detail of an assignment, such as `member 2 (lost, before: member 3)`. */
const ASSIGNMENT = /^member (\d+) \((\w+)(?:, before: member (\d+))?\)$/;

/** @type {Record<string, number>} */
const ARROW_KEYS = { ArrowLeft: -1, ArrowUp: -1, ArrowRight: 1, ArrowDown: 1 };

/**
 * Returns the clusters per cell: 1, 2 or 5 times a power of ten.
 * @param {number} total
 */
function bucketSize(total) {
  const least = Math.max(1, total / BUCKETS_MAX);
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
}

export class OwnershipMap {
  /** @type {{key: string, cluster: string, at: string, to: number, from: number | null, reason: string}[]} */
  #moves = [];
  /** @type {Map<string, {member: number | null, movedAt: number}>} */
  #owners = new Map();
  #root;

  /**
   * @param {HTMLElement} root the element that will contain the map
   * @param {AbortSignal} signal
   */
  constructor(root, signal) {
    this.#root = root;
    onChange((change) => {
      const [, to, reason, from] = (change?.object === 'ownership' && change.action === 'assigned' && ASSIGNMENT.exec(change.detail)) || [];
      if (!change?.cluster || !reason || reason === 'new') return;
      const { index, part, cluster, at } = change;
      this.#moves = [{ key: `${index}:${part}`, cluster, at, to: Number(to), from: from ? Number(from) : null, reason }, ...this.#moves];
      this.#moves.splice(MOVES_MAX);
    }, signal);
    // Each column is one tab stop, and the arrow keys move between cells.
    root.addEventListener('keydown', (event) => {
      const [cells, step] = [this.#cells(), ARROW_KEYS[event.key]];
      const position = cells.findIndex((cell) => cell === event.target);
      if (!step || position < 0 || event.altKey) return;
      event.preventDefault();
      cells[position + step]?.focus();
    });
  }

  #cells() {
    return [...this.#root.querySelectorAll('a.cell')].filter((cell) => cell instanceof HTMLElement);
  }

  /**
   * Runs `draw`, and slides the cells that it moves from their old places.
   * @param {() => void} draw
   */
  animate(draw) {
    /** @param {HTMLElement} cell */
    const place = (cell) => ({ x: cell.offsetLeft, y: cell.offsetTop });
    const before = new Map(this.#cells().map((cell) => [cell.dataset.key, place(cell)]));
    draw();
    if (matchMedia('(prefers-reduced-motion: reduce)').matches) return;
    for (const { cell, from, to } of this.#cells().map((cell) => ({ cell, from: before.get(cell.dataset.key), to: place(cell) }))) {
      if (!from || (from.x === to.x && from.y === to.y)) continue;
      cell.animate({ translate: [`${from.x - to.x}px ${from.y - to.y}px`, '0 0'] }, { duration: 700, easing: 'ease-in-out' });
    }
  }

  /** @param {Owned[]} clusters */
  #noteOwners(clusters) {
    this.#owners = new Map(clusters.map(({ cluster, member }) => {
      const known = this.#owners.get(cluster) ?? { member: null, movedAt: -Infinity };
      const moved = known.member !== null && member !== null && known.member !== member;
      return [cluster, { member: member ?? known.member, movedAt: moved ? performance.now() : known.movedAt }];
    }));
  }

  /**
   * @param {Owned} owned
   * @param {number} position
   */
  #clusterCell({ cluster, name, condition }, position) {
    const moved = performance.now() - (this.#owners.get(cluster)?.movedAt ?? -Infinity) < HIGHLIGHT_MS;
    const label = `${name}: ${words(condition).toLowerCase()}${moved ? ', just moved' : ''}`;
    const style = `cell ${TONES[condition]}${moved ? ' moved' : ''}`;
    return h('a', { class: style, href: clusterHref(cluster), title: label, tabindex: position === 0 ? 0 : -1, 'data-key': cluster });
  }

  /**
   * @param {Summary} summary
   * @param {Member[]} members
   * @param {(member: Member) => Node} stateBadge
   */
  view(summary, members, stateBadge) {
    this.#noteOwners(summary.clusters ?? []);
    const size = bucketSize(summary.total);
    const owners = new Set([...members.map(({ member }) => member), ...summary.counts.map(({ member }) => member)]);
    const columns = [...owners].map((owner) => {
      const member = members.find(({ member }) => member === owner);
      const name = owner === null ? 'Unowned' : (member?.name ?? `Member ${owner}`);
      const counts = summary.counts.filter((row) => row.member === owner);
      const cells = summary.clusters?.filter((owned) => owned.member === owner).map((owned, position) => this.#clusterCell(owned, position))
        ?? counts.flatMap(({ condition, clusters }) => {
          const title = `${count(clusters, 'cluster')}: ${words(condition).toLowerCase()}`;
          return Array.from({ length: Math.ceil(clusters / size) }, () => h('span', { class: `cell ${TONES[condition]}`, title }));
        });
      const total = counts.reduce((sum, row) => sum + row.clusters, 0);
      return h('div', { class: member?.up ? 'owner' : 'owner absent', role: 'group', 'aria-label': name, 'data-key': String(owner) },
        h('header', {}, h('b', {}, name), member && stateBadge(member), h('span', { class: 'muted' }, count(total, 'cluster'))),
        h('div', { class: 'cells' }, cells));
    });
    /** @type {(style: string, label: string) => Node} */
    const legendItem = (style, label) => h('li', {}, h('span', { class: `cell ${style}` }), label);
    const legend = Object.entries(TONES).map(([condition, tone]) => legendItem(tone, words(condition)));
    return card('Ownership', summary.clusters ? 'One cell per cluster' : `One cell per ${count(size, 'cluster')}, rounded up`,
      h('div', { class: 'owners' }, columns),
      h('ul', { class: 'legend' }, legend, summary.clusters && legendItem('good moved', 'Just moved')));
  }

  /**
   * @param {Summary} summary
   * @param {Member[]} members
   */
  recentMoves(summary, members) {
    /** @param {number} number */
    const memberName = (number) => members.find(({ member }) => member === number)?.name ?? `member ${number}`;
    const rows = this.#moves.map(({ key, cluster, at, to, from, reason }) => h('li', { 'data-key': key },
      h('time', { class: 'muted' }, clockTime(at)),
      h('a', { href: clusterHref(cluster) }, summary.clusters?.find((owned) => owned.cluster === cluster)?.name ?? cluster.slice(0, 8)),
      h('span', {}, from !== null && memberName(from), ' → ', memberName(to)),
      reason === 'lost' ? badge('warn', 'Failover') : badge('neutral', words(reason))));
    const none = h('p', { class: 'none' }, 'No cluster has moved since this page was opened.');
    return card('Recent moves', null, rows.length > 0 ? h('ol', { class: 'moves' }, rows) : none);
  }
}
