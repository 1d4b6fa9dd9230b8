// Interprets a program's output with xterm.js, and draws the result. The renderer of xterm.js is not used, because it needs inline styles,
// which the Content Security Policy forbids.

import { h } from './dom.js';

/** @import { IBufferCell, Terminal } from './xterm.mjs' */
/** @typedef {{text: string, color: string, background: string, classes: string}} Run Adjacent characters that look the same. */

/**
 * xterm.js is larger than the rest of the console, so it is loaded on first use.
 * @param {ConstructorParameters<typeof Terminal>[0]} options
 */
export async function createEmulator(options) {
  const { Terminal } = await import('./xterm.mjs');
  return new Terminal({ logLevel: 'off', ...options });
}

/**
 * The palette has 16 colours that follow the theme, a cube of 216, and 24 greys.
 * @param {number} value
 * @param {boolean} isRgb
 */
function cssColor(value, isRgb) {
  if (isRgb) return `#${value.toString(16).padStart(6, '0')}`;
  if (value < 16) return value === 8 ? 'var(--muted)' : `var(--ansi-${value % 8})`;
  const levels = [36, 6, 1].map((step) => (value < 232 ? [0, 95, 135, 175, 215, 255][Math.floor((value - 16) / step) % 6] : 8 + 10 * (value - 232)));
  return `rgb(${levels.join(' ')})`;
}

/**
 * @param {IBufferCell} cell
 * @param {boolean} isCursor
 * @returns {Run}
 */
function runOf(cell, isCursor) {
  let color = cell.isFgDefault() ? '' : cssColor(cell.getFgColor(), cell.isFgRGB());
  let background = cell.isBgDefault() ? '' : cssColor(cell.getBgColor(), cell.isBgRGB());
  // The theme's colours contrast with the page, and not with each other.
  if (background.startsWith('var')) background = `color-mix(in srgb, ${background} 25%, var(--sunken))`;
  if (Boolean(cell.isInverse()) !== isCursor) [color, background] = [background || 'var(--sunken)', color || 'var(--text)'];
  const classes = [cell.isBold() && 'bold', cell.isDim() && 'dim', cell.isItalic() && 'italic', cell.isUnderline() && 'underline'].filter(Boolean).join(' ');
  return { text: cell.getChars() || ' ', color, background, classes };
}

/**
 * Returns the emulator's lines. Those of a screen have a cursor and are wrapped.
 * @param {Terminal} emulator
 * @param {{isScreen: boolean}} options
 */
export function linesOf({ buffer: { active }, cols }, { isScreen }) {
  const [lines, cell] = [/** @type {Run[][]} */ ([]), active.getNullCell()];
  for (let y = 0, row; y < active.length && (row = active.getLine(y)); y += 1) {
    const runs = (!isScreen && row.isWrapped && lines.pop()) || [];
    const cursor = isScreen && y === active.baseY + active.cursorY ? Math.min(active.cursorX, cols - 1) : -1;
    let last = cols - 1;
    while (last > cursor && !row.getCell(last, cell)?.getCode() && cell.isBgDefault()) last -= 1;
    for (let x = 0; x <= last; x += 1) {
      // The second cell of a wide character has no width.
      if (!row.getCell(x, cell)?.getWidth()) continue;
      const [run, before] = [runOf(cell, x === cursor), runs.at(-1)];
      if (before?.color === run.color && before.background === run.background && before.classes === run.classes) before.text += run.text;
      else runs.push(run);
    }
    lines.push(runs);
  }
  return lines;
}

/** @param {Run[][]} lines */
export function drawLines(lines) {
  return lines.map((runs, index) => h('span', {}, index > 0 && '\n', runs.map(({ text, color, background, classes }, position) => {
    if (!(color || background || classes)) return text;
    // With the colours in the key, `patch` never copies a style attribute, which the policy forbids.
    const span = h('span', { class: classes, 'data-key': `${position}/${color}/${background}` }, text);
    Object.assign(span.style, { color, background });
    return span;
  })));
}
