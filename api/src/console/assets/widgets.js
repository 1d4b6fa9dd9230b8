// Elements that several pages use.

import { h, patch } from './dom.js';
import { ago, dateTime, errorText, uncolored, words } from './format.js';

/** @import { Attributes, Child } from './dom.js' */
/** @typedef {'good' | 'busy' | 'warn' | 'bad' | 'neutral'} Tone Each tone has a shape as well as a colour. */

const PHONE_PX = 640;

/** @type {[RegExp, Tone][]} */
const TONES = [
  [/(COMPLETE|SUCCEEDED|^HEALTHY|^READY|^RUNNING)$/i, 'good'],
  [/(IN_PROGRESS|OPEN|BEGUN|CREATING|DELETING|^STARTING|^UPDATING)$/i, 'busy'],
  [/(FAILED|^ERROR|^RESTARTING)$/i, 'bad'],
  [/^(UNHEALTHY|DEGRADED)$/i, 'warn'],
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
 * @param {boolean} hasFailure whether a part of its object fails, which no green badge may hide
 */
export function statusBadge(term, hasFailure = false) {
  const tone = TONES.find(([pattern]) => pattern.test(term ?? ''))?.[1] ?? 'neutral';
  return badge(hasFailure && tone === 'good' ? 'neutral' : tone, words(term ?? 'unknown'));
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
 * One figure of a summary.
 * @param {string} label
 * @param {Child} value
 * @param {...Child} remarks
 */
export function tile(label, value, ...remarks) {
  return h('section', { class: 'card tile', 'aria-label': label, 'data-key': label },
    h('h2', {}, label), h('strong', {}, value), h('div', { class: 'muted remarks' }, remarks));
}

/**
 * @template Row
 * @param {string} title
 * @param {Row[] | undefined} rows undefined if the policy hides them
 * @param {Child} aside
 * @param {(rows: Row[]) => Child | Child[]} content
 */
export function listCard(title, rows, aside, content) {
  const reason = rows ? `No ${title.toLowerCase()}.` : 'The policy does not let you see these.';
  return card(title, aside, rows?.length ? content(rows) : h('p', { class: 'none' }, reason));
}

/** @param {[string, Child | Child[]][]} rows those without a value are left out */
export function detailCard(rows) {
  const given = rows.filter(([, value]) => (Array.isArray(value) ? value.length > 0 : value));
  return card('Details', null, h('dl', { class: 'details' }, given.map(([term, value]) => h('div', { 'data-key': term }, h('dt', {}, term), h('dd', {}, value)))));
}

/** @param {Record<string, string> | null} pairs */
export function chips(pairs) {
  return Object.entries(pairs ?? {}).map(([key, value]) => h('code', { class: 'chip' }, `${key}=${value}`));
}

/** @param {import('./api.js').Problem} problem */
export function problemText({ cause, remedy }) {
  return h('div', { class: 'diagnosis' }, h('p', { class: 'names' }, uncolored(cause)), h('p', { class: 'muted' }, h('b', {}, 'What to do: '), remedy));
}

/** @param {import('./api.js').Problem} problem */
export function problemNotice(problem) {
  return h('div', { class: 'notice bad', role: 'alert' }, problemText(problem));
}

/**
 * Links to an address in a new tab. Addresses come from users and engines, so any scheme but HTTP and HTTPS stays text.
 * @param {string} url
 */
export function addressLink(url, text = url) {
  return /^https?:\/\//.test(url) && URL.canParse(url) ? h('a', { href: url, target: '_blank', rel: 'noopener noreferrer' }, text) : text;
}

/**
 * @param {string} name of the file
 * @param {string} text
 */
export function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: 'application/octet-stream' }));
  h('a', { href, download: name }).click();
  // Some browsers start the download after this task has ended.
  setTimeout(() => URL.revokeObjectURL(href), 10_000);
}

/**
 * A button that reports the failure of its action.
 * @param {string} label
 * @param {() => unknown} act
 * @param {{of?: string, style?: string}} options `of` names the object in a list, for screen readers
 */
export function button(label, act, { of, style } = {}) {
  const onclick = () => Promise.resolve().then(act).catch((error) => toast(errorText(error), 'bad'));
  return h('button', { onclick, class: style, 'data-key': label, 'aria-label': of && `${label} ${of}` }, label);
}

/**
 * The buttons of a table's row, or false if it has none.
 * @param {...Child} buttons
 */
export function actions(...buttons) {
  return buttons.some(Boolean) && h('div', { class: 'actions' }, buttons);
}

/**
 * A column is left out if all of its cells are false. In a stacked table, each row is a block, whose cells are labelled by `data-label`.
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => string | number} key
 * @param {([Child, (row: Row) => Child | Child[], Attributes?] | false)[]} columns heading, cell, and attributes of the heading
 */
export function table(rows, key, columns) {
  const filled = columns.filter((column) => column !== false).map(([heading, cell, attributes]) => ({ heading, attributes, cells: rows.map((row) => cell(row)) }));
  const shown = filled.filter(({ cells }) => cells.some((cell) => cell !== false));
  const head = h('tr', {}, shown.map(({ heading, attributes }) => h('th', { scope: 'col', ...attributes }, heading)));
  const body = rows.map((row, index) => h('tr', { 'data-key': key(row) }, shown.map(({ heading, cells }) =>
    h('td', { 'data-label': heading instanceof Node ? heading.textContent : heading }, cells[index] ?? '–'))));
  return h('div', { class: 'scroll' }, h('table', { class: innerWidth < PHONE_PX && 'stacked' }, h('thead', {}, head), h('tbody', {}, body)));
}

/**
 * Draws into a part of the page, and stacks each table whose columns turn out not to fit.
 * @param {Element} parent
 * @param {...(Child | Child[])} children
 */
export function drawPage(parent, ...children) {
  const position = scrollY;
  patch(parent, ...children);
  const cut = [...parent.querySelectorAll('table')].filter((table) => table.offsetWidth > (table.parentElement?.offsetWidth ?? 0));
  for (const table of cut) table.classList.add('stacked');
  // The page was shorter while it was measured.
  if (cut.length > 0) scrollTo(0, position);
}

/** @param {string | number} time */
export function relativeTime(time) {
  return h('time', { datetime: new Date(time).toISOString(), title: dateTime(time) }, ago(time));
}

/**
 * @param {string} uuid
 * @param {string} [tab]
 */
export function clusterHref(uuid, tab) {
  return `#/clusters/${encodeURIComponent(uuid)}${tab ? `?tab=${tab}` : ''}`;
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

/**
 * Reports the outcome of an action for a few seconds.
 * @param {string} text
 * @param {Tone} tone
 */
export function toast(text, tone = 'good') {
  const message = notice(tone, text);
  // On a phone, several would cover the page. A failure stays until it expires, and a warning until the next.
  for (const earlier of document.querySelectorAll(tone === 'warn' ? '.toasts > :not(.bad)' : '.toasts > .good')) earlier.remove();
  document.querySelector('.toasts')?.append(message);
  setTimeout(() => message.remove(), tone === 'good' ? 5000 : 15_000);
}
