// Keeps pages current. Events from the watch only trigger a reload, so a lost event delays a page but never corrupts it.

import { ApiError, Reader, STALE, open } from './api.js';
import { h } from './dom.js';
import { clockTime, errorText } from './format.js';
import { drawPage, emptyState, notice } from './widgets.js';

/** @typedef {{index: number, part: number, object: string, action: string, cluster: string | null, detail: string, at: string}} Change */
/** @typedef {'connecting' | 'live' | 'polling' | 'unreachable'} Connection */

/** The server sends a comment every 15 s, so a longer silence means a dead connection. */
const SILENCE_MS = 40_000;
const RECONNECT_MIN_MS = 1000;
const RECONNECT_MAX_MS = 15_000;
const PAUSE_MIN_MS = 500;
const POLL_MS = 5000;

/** @type {Set<(change: Change | null) => void>} */
const listeners = new Set();
/** @type {Connection} */
let connection = 'connecting';

/**
 * Calls `listener` with each change until `signal` aborts. Null means that anything may have changed.
 * @param {(change: Change | null) => void} listener
 * @param {AbortSignal} signal
 */
export function onChange(listener, signal) {
  listeners.add(listener);
  signal.addEventListener('abort', () => listeners.delete(listener));
}

/** @param {Change | null} change */
export function announce(change = null) {
  for (const listener of listeners) listener(change);
}

/**
 * Resolves after `ms`, or as soon as `signal` aborts.
 * @param {number} ms
 * @param {AbortSignal} signal
 */
function sleep(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(finish, signal.aborted ? 0 : ms);
    function finish() {
      clearTimeout(timer);
      signal.removeEventListener('abort', finish);
      resolve(undefined);
    }
    signal.addEventListener('abort', finish);
  });
}

/** @param {AbortSignal} signal */
async function untilVisible(signal) {
  while (document.hidden && !signal.aborted) await sleep(250, signal);
}

/**
 * Follows the caller's events until `signal` aborts, and reports the state of the connection. A hidden tab closes its watch, because
 * browsers allow only six connections per host.
 * @param {(state: Connection) => void} report
 * @param {AbortSignal} signal
 */
export async function watch(report, signal) {
  /** @param {Connection} state */
  const enter = (state) => {
    if (signal.aborted || state === connection) return;
    report((connection = state));
    announce();
  };
  report((connection = 'connecting'));
  let delay = RECONNECT_MIN_MS;
  while (!signal.aborted) {
    await untilVisible(signal);
    const attempt = new AbortController();
    document.addEventListener('visibilitychange', () => attempt.abort(), { signal: attempt.signal });
    try {
      await follow(attempt, signal, () => {
        delay = RECONNECT_MIN_MS;
        enter('live');
      });
      enter('connecting');
    } catch (error) {
      if (document.hidden) enter('connecting');
      else enter(error instanceof ApiError && error.status !== 0 ? 'polling' : 'unreachable');
    }
    attempt.abort();
    await sleep(delay, signal);
    delay = Math.min(2 * delay, RECONNECT_MAX_MS);
  }
}

/**
 * Reads one stream of server-sent events to its end. EventSource cannot send a token.
 * @param {AbortController} attempt
 * @param {AbortSignal} signal
 * @param {() => void} opened
 */
async function follow(attempt, signal, opened) {
  const giveUpLater = () => setTimeout(() => attempt.abort(), SILENCE_MS);
  let timer = giveUpLater();
  try {
    const response = await open('GET', 'v1/jeroboam/watch', { headers: STALE, signal: AbortSignal.any([attempt.signal, signal]) });
    const stream = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    opened();
    let rest = '';
    for (let chunk = await stream?.read(); chunk && !chunk.done; chunk = await stream?.read()) {
      clearTimeout(timer);
      timer = giveUpLater();
      const lines = (rest + chunk.value).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) if (line.startsWith('data: ')) announce(JSON.parse(line.slice('data: '.length)));
    }
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Shows `view` of the result of `load` in `target`, and reloads it after relevant changes until `signal` aborts. While the API is
 * unavailable, the last result stays under a notice.
 * @template Data
 * @param {HTMLElement} target
 * @param {AbortSignal} signal
 * @param {object} source
 * @param {(reader: Reader, changed: boolean) => Promise<Data>} source.load `changed` is false if only the interval has passed
 * @param {(data: Data) => import('./dom.js').Child[]} source.view
 * @param {(change: Change) => boolean} source.relevant
 * @param {number} [source.intervalMs] the longest time between reloads
 * @param {Node} [source.missing] shown for 404
 * @param {(draw: () => void) => void} [source.animate] wraps each update of the page
 */
export async function keepFresh(target, signal, { load, view, relevant, intervalMs = 15_000, missing, animate = (draw) => draw() }) {
  let changed = new AbortController();
  changed.abort();
  onChange((change) => (!change || relevant(change)) && changed.abort(), signal);
  if (!target.hasChildNodes()) target.append(h('div', { class: 'loading', role: 'status' }, 'Loading…'));
  target.ariaBusy = 'true';
  /** @type {{data: Data, at: number} | null} */
  let last = null;
  while (!signal.aborted) {
    const [began, reader, hasChanged] = [performance.now(), new Reader(signal), changed.signal.aborted || connection !== 'live'];
    changed = new AbortController();
    /** @type {Node | null} */
    let problem = null;
    try {
      last = { data: await load(reader, hasChanged), at: Date.now() };
      if (reader.stale) problem = notice('warn', 'This member has no quorum. Its data may be outdated, and changes will fail.');
    } catch (error) {
      const status = error instanceof ApiError ? error.status : 0;
      if (status === 403 || status === 404) last = null;
      if (last) problem = notice('bad', `${errorText(error)} Showing the state of ${clockTime(last.at)}, and retrying.`);
      else problem = (status === 404 && missing?.cloneNode(true)) || failure(error);
    }
    if (signal.aborted) return;
    const content = [h('div', { class: 'problem' }, problem), h('div', { class: 'stack' }, last ? view(last.data) : [])];
    animate(() => drawPage(target, content));
    target.ariaBusy = 'false';
    // However many events arrive, a slow page keeps the member busy for at most a third of the time.
    await sleep(Math.min(Math.max(PAUSE_MIN_MS, 2 * (performance.now() - began)), POLL_MS), signal);
    const wait = connection === 'live' && !problem ? intervalMs : Math.min(intervalMs, POLL_MS);
    await sleep(wait, AbortSignal.any([signal, changed.signal]));
    await untilVisible(signal);
  }
}

/** @param {unknown} error */
function failure(error) {
  if (error instanceof ApiError && error.unavailable) return emptyState('The API is unreachable', `${errorText(error)} Retrying.`, 'bad');
  return emptyState(error instanceof ApiError && error.status === 403 ? 'Not allowed' : 'This page failed to load', errorText(error), 'bad');
}
