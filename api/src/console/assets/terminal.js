// A shell in a container.

import { ApiError, open, request } from './api.js';
import { h, patch } from './dom.js';
import { createEmulator, drawLines, linesOf } from './emulator.js';
import { errorText } from './format.js';
import { button, card } from './widgets.js';

const ROWS = 24;
const SCROLLBACK = 1000;
const CHUNK_BYTES = 16_384;
const INPUT_MAX = 1 << 20;
const BACKLOG_MAX = 1 << 18;
const ATTEMPTS = 10;
const RETRY_MS = 500;
/** The server sends a comment every 15 s. */
const SILENCE_MS = 45_000;

/** @type {Record<string, string>} */
const KEYS = {
  Enter: '\r', Backspace: '\x7f', Tab: '\t', Escape: '\x1b', Delete: '\x1b[3~', Home: '\x1b[H', End: '\x1b[F', PageUp: '\x1b[5~', PageDown: '\x1b[6~',
  ArrowUp: '\x1b[A', ArrowDown: '\x1b[B', ArrowRight: '\x1b[C', ArrowLeft: '\x1b[D',
};

/** The keys that a phone's keyboard lacks. @type {[label: string, text: string][]} */
const BUTTONS = [['Ctrl-C', '\x03'], ['Ctrl-D', '\x04'], ['Tab', '\t'], ['Esc', '\x1b'], ['Up', '\x1b[A']];

/**
 * Returns the text for a key that types no character. Shift-Tab stays with the browser, so that the keyboard can leave the terminal.
 * @param {KeyboardEvent} event
 * @param {import('./xterm.mjs').Terminal} screen
 */
function keyText({ key, ctrlKey, shiftKey, altKey, metaKey, isComposing }, screen) {
  if (isComposing || metaKey || altKey || (shiftKey && (ctrlKey || key === 'Tab'))) return undefined;
  if (ctrlKey) return /^[a-uw-z[\\\]]$/i.test(key) ? String.fromCharCode(key.toUpperCase().charCodeAt(0) - 64) : undefined;
  return screen.modes.applicationCursorKeysMode && key.startsWith('Arrow') ? KEYS[key]?.replace('[', 'O') : KEYS[key];
}

/**
 * Yields the server-sent events of a response.
 * @param {Response} response
 * @param {AbortController} connection
 * @returns {AsyncGenerator<{name: string, data: any}>}
 */
async function* events(response, connection) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; reader; ) {
    const timer = setTimeout(() => connection.abort(), SILENCE_MS);
    const { value } = await reader.read().catch(() => ({ value: undefined }));
    clearTimeout(timer);
    if (value === undefined) return;
    const blocks = (rest + value).split('\n\n');
    rest = blocks.pop() ?? '';
    for (const block of blocks) {
      const [, name, data] = /^event: (\w+)\ndata: (.*)$/s.exec(block) ?? [];
      if (name && data) yield { name, data: JSON.parse(data) };
    }
  }
}

/** Sends a session's input in order. Its offsets make a repeated request harmless. */
class Input {
  /** @type {number[]} */
  pending = [];
  offset = 0;
  isSending = false;
  /** The session's path, once it is open. */
  path = '';

  /** @param {AbortController} connection it is aborted with the error if input cannot be sent */
  constructor(connection) {
    this.connection = connection;
  }

  /** @param {string} text */
  write(text) {
    if (this.pending.length + text.length > INPUT_MAX) return this.connection.abort(new Error('The shell does not read its input'));
    this.pending = this.pending.concat([...new TextEncoder().encode(text)]);
    if (!this.isSending && this.path) this.flush().catch((error) => this.connection.abort(error));
  }

  async flush() {
    for (this.isSending = true; this.pending.length > 0; ) {
      const bytes = this.pending.splice(0, CHUNK_BYTES);
      await this.send({ offset: this.offset, data: btoa(String.fromCharCode(...bytes)) });
      this.offset += bytes.length;
    }
    this.isSending = false;
  }

  /** @param {object} body */
  async send(body) {
    const { signal } = this.connection;
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        return await request('POST', this.path, { body, signal });
      } catch (error) {
        // The shell has ended, as its output is about to say.
        if (error instanceof ApiError && error.status === 409) return;
        if (!(error instanceof ApiError && (error.unavailable || error.status === 429)) || attempt === ATTEMPTS) throw error;
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  }
}

/**
 * Returns the number of characters that fit into a line of an element.
 * @param {HTMLElement} output
 */
function columnsOf(output) {
  const probe = output.appendChild(h('span', {}, 'x'.repeat(10)));
  const columns = Math.floor(output.clientWidth / (probe.getBoundingClientRect().width / 10));
  probe.remove();
  return Math.max(20, Math.min(columns || 80, 500));
}

/**
 * Runs a shell until it ends, and returns a sentence about its end.
 * @param {string} uuid
 * @param {HTMLElement} place
 * @param {AbortController} connection
 */
async function runShell(uuid, place, connection) {
  const screen = await createEmulator({ rows: ROWS, scrollback: SCROLLBACK });
  const [input, output] = [new Input(connection), h('pre')];
  const keyboard = h('textarea', { 'aria-label': 'Terminal input', autocapitalize: 'none', autocomplete: 'off', spellcheck: 'false' });
  /** @param {string} text */
  const type = (text) => {
    input.write(text);
    keyboard.focus({ preventScroll: true });
  };
  const box = h('div', { class: 'output', role: 'group', 'aria-label': 'Terminal output', onclick: () => getSelection()?.isCollapsed && type('') }, output);
  const keys = h('div', { class: 'buttons' }, BUTTONS.map(([label, text]) => button(label, () => type(text))));
  place.replaceChildren(h('div', { class: 'terminal' }, box, keyboard), keys, h('small', {}, 'Shift-Tab leaves the terminal.'));
  screen.resize(columnsOf(output), ROWS);
  screen.onData((text) => input.write(text));
  let frame = 0;
  const draw = () => {
    frame ||= requestAnimationFrame(() => {
      frame = 0;
      patch(output, drawLines(linesOf(screen, { isScreen: true })));
    });
  };
  let backlog = 0;
  /** xterm.js queues its input and fails if the queue grows too long, so a flood has to wait. @param {Uint8Array} bytes */
  const write = (bytes) => new Promise((resolve) => {
    backlog += bytes.length;
    screen.write(bytes, () => {
      backlog -= bytes.length;
      draw();
      resolve(undefined);
    });
    if (backlog < BACKLOG_MAX) resolve(undefined);
  });
  keyboard.onkeydown = (event) => {
    const text = keyText(event, screen);
    if (text === undefined) return;
    event.preventDefault();
    input.write(text);
  };
  const take = () => {
    input.write(keyboard.value.replaceAll('\n', '\r'));
    keyboard.value = '';
  };
  keyboard.oninput = (event) => (event instanceof InputEvent && event.isComposing) || take();
  keyboard.addEventListener('compositionend', take);
  const { signal } = connection;
  addEventListener('resize', () => {
    const columns = columnsOf(output);
    if (columns === screen.cols || !input.path) return;
    screen.resize(columns, ROWS);
    draw();
    input.send({ terminal: { rows: ROWS, columns } }).catch((error) => connection.abort(error));
  }, { signal });
  type('');

  const [path, body] = [`v1/containers/${uuid}/sessions`, { command: 'sh', terminal: { rows: ROWS, columns: screen.cols, type: 'xterm-256color' } }];
  try {
    for await (const { name, data } of events(await open('POST', path, { body, signal }), connection)) {
      if (name === 'end') return `The shell has ended with exit status ${data.exit_code ?? 'unknown'}.`;
      if (name === 'error') return String(data.message);
      if (name === 'open') input.path = `${path}/${encodeURIComponent(data.session)}`;
      else await write(Uint8Array.from(atob(data.data), (char) => char.charCodeAt(0)));
      input.write('');
    }
    return signal.aborted && signal.reason.name !== 'AbortError' ? errorText(signal.reason) : 'The connection was lost.';
  } finally {
    keyboard.disabled = true;
    keys.remove();
    // After the queued output and its frame.
    screen.write('', () => requestAnimationFrame(() => screen.dispose()));
  }
}

/**
 * @param {string} uuid
 * @param {AbortSignal} signal
 */
export function terminalCard(uuid, signal) {
  const [place, status] = [h('div', { class: 'stack padded' }), h('p', { class: 'none', role: 'status' })];
  const start = button('Open terminal', async () => {
    const connection = new AbortController();
    signal.addEventListener('abort', () => connection.abort(), { signal: connection.signal });
    [start.hidden, status.textContent] = [true, ''];
    status.textContent = await runShell(uuid, place, connection).catch(errorText);
    connection.abort();
    start.hidden = false;
    start.focus();
  });
  return card('Terminal', start, place, status);
}
