// A container's logs, with a search, times, a choice of replica and a download.

import { ENGINE_TIMEOUT_MS, request } from './api.js';
import { h, patch } from './dom.js';
import { createEmulator, drawLines, linesOf } from './emulator.js';
import { count, errorText } from './format.js';
import { button, card, download } from './widgets.js';

/** @import { Container } from './api.js' */
/** @import { Run } from './emulator.js' */

const LINES_MAX = 500;
const DOWNLOAD_LINES_MAX = 10_000;
const OUTPUT_MAX = 100_000;
const COLUMNS = 200;
const ROWS_MAX = 5000;

/** Every control but colours, tabs and line ends. In a log, the others could erase or swallow lines. */
// eslint-disable-next-line no-control-regex
const CONTROLS = /(?!\x1b\[[\d;:]*m|[\t\r\n])(?:\x1b\[[0-?]*[ -/]*[@-~]|\x1b\(B|\p{Cc})/gu;

/**
 * Returns the end of a program's output as coloured lines.
 * @param {string} text
 */
export async function outputLines(text) {
  if (!text) return [];
  const end = text.length > OUTPUT_MAX ? `…${text.slice(-OUTPUT_MAX)}` : text;
  const emulator = await createEmulator({ rows: 1, cols: COLUMNS, scrollback: ROWS_MAX });
  const input = end.replaceAll(CONTROLS, '').replace(/\r?\n$/, '').replaceAll(/\r\n?|\n/g, '\r\n');
  await new Promise((resolve) => emulator.write(input, () => resolve(undefined)));
  const lines = linesOf(emulator, { isScreen: false });
  emulator.dispose();
  return lines;
}

/**
 * Shows a program's output, and stays at its end until the user scrolls up.
 * @param {string} label
 * @param {Run[][]} lines
 */
export function outputBox(label, lines) {
  return h('div', { class: 'output', role: 'group', 'aria-label': label, tabindex: 0 }, h('pre', {}, drawLines(lines)));
}

/**
 * Returns the card, and a function that reloads it for a container, or hides it for null.
 * @param {string} uuid
 * @param {AbortSignal} signal
 */
export function logCard(uuid, signal) {
  const search = h('input', { type: 'search', placeholder: 'Search…', 'aria-label': 'Search the logs' });
  const [replica, times] = [h('select', { 'aria-label': 'Replica' }), h('input', { type: 'checkbox' })];
  const [remark, output] = [h('span'), h('div')];
  let name = uuid;
  /** @type {{lines: Run[][], otherwise: string}} */
  let shown = { lines: [], otherwise: 'Loading…' };
  /** @type {AbortController | null} */
  let loading = null;

  /** @type {(tail: number, until: AbortSignal) => Promise<string>} */
  const read = async (tail, until) => {
    const query = new URLSearchParams({ tail: String(tail), replica: replica.value, ...(times.checked && { timestamps: 'true' }) });
    return (await request('GET', `v1/containers/${uuid}/logs?${query}`, { signal: until, timeoutMs: ENGINE_TIMEOUT_MS })).output;
  };
  function draw() {
    const [{ lines, otherwise }, wanted] = [shown, search.value.toLowerCase()];
    const found = lines.filter((runs) => runs.map((run) => run.text).join('').toLowerCase().includes(wanted));
    patch(remark, lines.length > 0 && `${wanted ? `${found.length} of the` : 'The'} last ${count(lines.length, 'line')}`);
    patch(output, found.length > 0 ? outputBox('Output', found) : h('p', { class: 'muted' }, lines.length > 0 ? 'No line matches.' : otherwise));
  }
  async function reload() {
    loading?.abort();
    const attempt = (loading = new AbortController());
    const result = await read(LINES_MAX, AbortSignal.any([signal, attempt.signal])).then(outputLines).then(
      (lines) => ({ lines, otherwise: 'No output yet.' }),
      (error) => ({ lines: [], otherwise: errorText(error) }));
    if (attempt.signal.aborted) return;
    [shown, loading] = [result, null];
    draw();
  }
  search.addEventListener('input', draw);
  times.addEventListener('change', reload);
  replica.addEventListener('change', () => {
    shown = { lines: [], otherwise: 'Loading…' };
    draw();
    void reload();
  });

  const save = async () => download(`${name}${replica.hidden ? '' : `-${replica.value}`}.log`, await read(DOWNLOAD_LINES_MAX, signal));
  const tools = h('div', { class: 'buttons tools' }, search, replica, h('label', { class: 'check' }, times, 'Times'), button('Download', save));
  const element = card('Logs', remark, h('div', { class: 'stack padded' }, tools, output));
  element.hidden = true;
  draw();
  /** @param {Container | null} container */
  function refresh(container) {
    element.hidden = !container;
    if (!container) return;
    name = container.name || uuid;
    patch(replica, Array.from({ length: container.replicas || 1 }, (_, index) => h('option', { value: index + 1 }, `Replica ${index + 1}`)));
    replica.hidden = replica.length === 1;
    // Not awaited, so that an unreachable engine does not hold up the rest of the page.
    if (!loading) void reload();
  }
  return { element, refresh };
}
