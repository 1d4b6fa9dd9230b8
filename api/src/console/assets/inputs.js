// Form fields that several dialogs use, and the conversion of their values to requests.

import { h } from './dom.js';
import { field } from './widgets.js';

/** @import { Attributes } from './dom.js' */

/**
 * @param {string} label
 * @param {string} name
 * @param {Attributes} attributes
 * @param {string} [hint]
 */
export function textField(label, name, attributes = {}, hint = undefined) {
  return field(label, h('input', { name, autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', ...attributes }), hint);
}

/**
 * A field with one `key=value` per line.
 * @param {string} label
 * @param {string} name
 * @param {string} hint
 * @param {Record<string, string>} pairs
 */
export function pairsField(label, name, hint, pairs = {}) {
  const lines = formatPairs(pairs);
  return field(label, h('textarea', { name, rows: Math.min(2 + Object.keys(pairs).length, 8), spellcheck: 'false', autocapitalize: 'none' }, lines), hint);
}

/**
 * A value that a line cannot hold as it is, such as a certificate, is written as a JSON string.
 * @param {Record<string, string>} pairs
 */
function formatPairs(pairs) {
  return Object.entries(pairs).map(([key, value]) => `${key}=${/^["\s]|\s$|[\r\n\u2028\u2029]/.test(value) ? JSON.stringify(value) : value}`).join('\n');
}

/**
 * @param {string | undefined} text
 * @returns {Record<string, string>}
 */
export function parsePairs(text = '') {
  const pairs = new Map();
  for (const line of text.split('\n').map((line) => line.trim()).filter(Boolean)) {
    const [, key, value = ''] = /^([^=]+?)\s*=\s*(.*)$/s.exec(line) ?? [];
    if (key === undefined) throw new Error(`The line “${line}” must have the form key=value`);
    if (pairs.has(key)) throw new Error(`The key “${key}” is given twice`);
    try {
      pairs.set(key, value.startsWith('"') ? JSON.parse(value) : value);
    } catch (cause) {
      throw new Error(`The value of “${key}” starts with a quote, so it must be one JSON string`, { cause });
    }
  }
  return Object.fromEntries(pairs);
}

/**
 * Returns the trimmed values that are not empty, so that the others get the API's defaults.
 * @param {Record<string, string | undefined>} values
 */
export function given(values) {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value?.trim()]).filter(([, value]) => value));
}

/**
 * Returns the JSON Patch from `current` to `wanted`. It leaves out unchanged fields, which another user may have changed meanwhile.
 * @param {Record<string, unknown>} current
 * @param {Record<string, string | Record<string, string> | undefined>} wanted an empty text resets the field
 */
export function patchOf(current, wanted) {
  /** @param {unknown} value */
  const canonical = (value) => (value instanceof Object ? JSON.stringify(Object.entries(value).sort()) : String(value ?? '').trim());
  const changed = Object.entries(wanted).filter(([name, value]) => value !== undefined && canonical(value) !== canonical(current[name]));
  if (changed.length === 0) throw new Error('No field has been changed');
  return changed.map(([name, value]) => {
    const text = typeof value === 'string' ? value.trim() : value;
    return text === '' ? { op: 'remove', path: `/${name}` } : { op: 'replace', path: `/${name}`, value: text };
  });
}
