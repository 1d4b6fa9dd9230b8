// Fields that suggest the cloud's resources. They take any text, so a form works without the suggestions.

import { request } from './api.js';
import { h, patch } from './dom.js';
import { errorText } from './format.js';
import { textField } from './inputs.js';

/** @import { Attributes } from './dom.js' */
/**
 * @typedef {'images' | 'flavors' | 'keypairs' | 'external-networks' | 'networks' | 'subnets'} Kind
 * @typedef {{value: string, description?: string, id?: string | null, cores?: number | null, ram_mb?: number | null}} Choice
 * @typedef {{choices: Choice[], is_truncated?: boolean}} Choices
 */

/** @type {Map<Kind, Promise<Choices>>} */
const shared = new Map();

/**
 * The fields that are built together share one request. A later form, which may be another user's, makes its own.
 * @param {Kind} kind
 * @returns {Promise<Choices>}
 */
export function loadChoices(kind) {
  const loading = shared.get(kind) ?? request('GET', `console/choices/${kind}`);
  shared.set(kind, loading);
  queueMicrotask(() => shared.delete(kind));
  return loading;
}

/**
 * @param {string} label
 * @param {string} name
 * @param {Kind | string[]} source a kind of the cloud's resources, or fixed values
 * @param {Attributes} attributes
 * @param {string} [hint]
 */
export function choiceField(label, name, source, attributes = {}, hint = undefined) {
  const [list, remark] = [h('datalist', { id: `choices-${name}` }), h('small', { role: 'status' })];
  const element = textField(label, name, { list: list.id, ...attributes }, hint);
  element.append(list, remark);
  /** @param {Choices} loaded */
  function show({ choices, is_truncated }) {
    // Firefox shows and searches only an option's text, so that repeats the value.
    patch(list, choices.map(({ value, description }) => h('option', { value }, description && `${value} (${description})`)));
    if (choices.length > 0) element.querySelector('input')?.setAttribute('placeholder', 'Choose…');
    patch(remark, is_truncated && 'The cloud has more than are suggested. Type any name or ID.');
  }
  if (Array.isArray(source)) show({ choices: source.map((value) => ({ value })) });
  else loadChoices(source).then(show, (error) => patch(remark, `No suggestions: ${errorText(error)} Type a name or an ID.`));
  return element;
}

/** @param {{flavor_id: string | null, master_flavor_id: string | null}} [current] */
export function flavorFields(current) {
  return h('div', { class: 'pair' },
    choiceField('Worker flavor', 'flavor_id', 'flavors', { value: current?.flavor_id }),
    choiceField('Master flavor', 'master_flavor_id', 'flavors', { value: current?.master_flavor_id }));
}

/** @param {{fixed_network: string | null, fixed_subnet: string | null}} [current] */
export function networkFields(current) {
  return h('div', { class: 'pair' },
    choiceField('Existing network', 'fixed_network', 'networks', { value: current?.fixed_network }),
    choiceField('Its subnet', 'fixed_subnet', 'subnets', { value: current?.fixed_subnet }));
}
