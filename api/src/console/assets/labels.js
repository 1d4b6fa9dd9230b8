// The field for labels, with a search of the declared ones.

import { request } from './api.js';
import { h, patch } from './dom.js';
import { errorText } from './format.js';
import { pairsField } from './inputs.js';

/** @typedef {{name: string, help: string, suggestion: string, is_per_group: boolean, is_changeable: boolean}} Label */

/**
 * Adds a label's line unless it is there, and selects its value.
 * @param {HTMLTextAreaElement} area
 * @param {Label} label
 */
function insert(area, { name, suggestion }) {
  const line = new RegExp(`^( *${name} *= *).*`, 'm');
  if (!line.test(area.value)) {
    area.value = `${area.value.trimEnd()}\n${name}=${suggestion}`.trimStart();
    area.rows = Math.min(area.rows + 1, 8);
    // A plan that is shown must be withdrawn, as after typing.
    area.dispatchEvent(new Event('input', { bubbles: true }));
  }
  const found = line.exec(area.value);
  area.focus();
  if (found) area.setSelectionRange(found.index + (found[1]?.length ?? 0), found.index + found[0].length);
}

/**
 * @param {string} hint
 * @param {Record<string, string>} pairs
 * @param {(label: Label) => boolean} fits
 */
export function labelsField(hint, pairs = {}, fits = () => true) {
  const element = pairsField('Labels', 'labels', hint, pairs);
  const area = /** @type {HTMLTextAreaElement} */ (element.querySelector('textarea'));
  const search = h('input', { type: 'search', 'aria-label': 'Search', placeholder: 'Search, such as add-on or volume' });
  const list = h('dl', { class: 'known' });
  /** @type {Label[] | undefined} */
  let declared;
  async function show() {
    try {
      declared ??= /** @type {Label[]} */ (await request('GET', 'console/labels')).filter(fits);
    } catch (error) {
      return patch(list, h('dd', {}, errorText(error)));
    }
    const found = declared.filter(({ name, help }) => `${name} ${help}`.toLowerCase().includes(search.value.trim().toLowerCase()));
    patch(list, found.length === 0 && h('dd', {}, 'None matches.'), found.flatMap((label) => [
      h('dt', {}, h('code', {}, label.name), h('button', { type: 'button', 'aria-label': `Set ${label.name}`, onclick: () => insert(area, label) }, 'Set')),
      h('dd', {}, label.help),
    ]));
  }
  search.addEventListener('input', show);
  // Enter would submit the form.
  search.addEventListener('keydown', (event) => event.key === 'Enter' && event.preventDefault());
  element.append(h('details', {}, h('summary', { onclick: show }, 'Known labels and add-ons'), search, list));
  return element;
}
