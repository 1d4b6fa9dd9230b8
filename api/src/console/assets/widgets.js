// Elements that several pages use.

import { h } from './dom.js';
import { ago, dateTime, words } from './format.js';

/** @import { Attributes, Child } from './dom.js' */
/** @typedef {'good' | 'busy' | 'warn' | 'bad' | 'neutral'} Tone Each tone has a shape as well as a colour. */

/** @type {[RegExp, Tone][]} */
const TONES = [
  [/(COMPLETE|SUCCEEDED|^HEALTHY)$/i, 'good'],
  [/(IN_PROGRESS|OPEN|BEGUN)$/i, 'busy'],
  [/FAILED$/i, 'bad'],
  [/^UNHEALTHY$/i, 'warn'],
];

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h('span', { class: `badge ${tone}` }, text);
}

/**
 * Shows a status, a health or an operation's state.
 * @param {string | null} term
 */
export function statusBadge(term) {
  return badge(TONES.find(([pattern]) => pattern.test(term ?? ''))?.[1] ?? 'neutral', words(term ?? 'unknown'));
}

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function notice(tone, text) {
  return h('p', { class: `notice ${tone}`, role: 'alert' }, text);
}

/**
 * @param {string} title
 * @param {Child} text
 * @param {Tone} tone
 */
export function emptyState(title, text, tone = 'neutral') {
  return h('div', { class: `empty ${tone}`, role: tone === 'bad' ? 'alert' : 'status' }, h('h2', {}, title), h('p', {}, text));
}

/**
 * @param {string} title
 * @param {Child} aside shown beside the title
 * @param {...(Child | Child[])} content
 */
export function card(title, aside, ...content) {
  const header = h('header', {}, h('h2', {}, title), h('div', { class: 'muted' }, aside));
  return h('section', { class: 'card', 'aria-label': title, 'data-key': title }, header, ...content);
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => string | number} key
 * @param {([Child, (row: Row) => Child | Child[], Attributes?] | false)[]} columns heading, cell, and attributes of the heading
 */
export function table(rows, key, columns) {
  const shown = columns.filter((column) => column !== false);
  const head = h('tr', {}, shown.map(([heading, , attributes]) => h('th', { scope: 'col', ...attributes }, heading)));
  const body = rows.map((row) => h('tr', { 'data-key': key(row) }, shown.map(([, cell]) => h('td', {}, cell(row) ?? '–'))));
  return h('div', { class: 'scroll' }, h('table', {}, h('thead', {}, head), h('tbody', {}, body)));
}

/** @param {string | number} time */
export function relativeTime(time) {
  return h('time', { datetime: new Date(time).toISOString(), title: dateTime(time) }, ago(time));
}

/** @param {string} uuid */
export function clusterHref(uuid) {
  return `#/clusters/${encodeURIComponent(uuid)}`;
}

/**
 * @param {string} label
 * @param {HTMLElement} control
 * @param {string} [hint]
 */
export function field(label, control, hint) {
  control.id = `field-${control.getAttribute('name')}`;
  if (hint) control.setAttribute('aria-describedby', `${control.id}-hint`);
  const help = hint && h('small', { id: `${control.id}-hint` }, hint);
  return h('div', { class: 'field' }, h('label', { for: control.id }, label), control, help);
}
