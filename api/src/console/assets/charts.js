// Bars that show shares. Each has its figures as text too, for screen readers and for those who cannot tell the colours apart.

import { h, svg } from './dom.js';

/** @import { Tone } from './widgets.js' */
/** @typedef {{label: string, tone: Tone | 'idle' | 'notable', amount: number}} Segment */

/** The least share of a segment, so that one cluster among thousands stays visible. */
const SHARE_MIN = 0.008;

/**
 * @param {Segment[]} segments
 * @param {number} scale the amount that fills the bar
 * @param {string} [description] by default, the segments' amounts and labels
 */
export function stackedBar(segments, scale, description = describe(segments)) {
  const shares = segments.map(({ amount }) => (amount > 0 ? Math.max(amount / scale, SHARE_MIN) : 0));
  const whole = Math.max(1, shares.reduce((sum, share) => sum + share, 0));
  let start = 0;
  const rectangles = segments.map(({ tone }, index) => {
    const width = 100 * (shares[index] ?? 0) / whole;
    start += width;
    return width > 0 && svg('rect', { class: tone, x: `${start - width}%`, width: `${width}%`, height: '100%' });
  });
  return svg('svg', { class: 'bar', width: 100, role: 'img', 'aria-label': description }, svg('title', {}, description), rectangles);
}

/** @param {Segment[]} segments */
export function describe(segments) {
  const present = segments.filter(({ amount }) => amount > 0);
  return present.map(({ label, amount }) => `${amount.toLocaleString('en')} ${label.toLowerCase()}`).join(', ');
}

/** @param {Omit<Segment, 'amount'>[]} segments */
export function legend(segments) {
  return h('ul', { class: 'legend' }, segments.map(({ label, tone }) => h('li', {}, h('span', { class: `swatch ${tone}` }), label)));
}

/**
 * A bar for one amount of a limit, under its text.
 * @param {string} text
 * @param {number} amount
 * @param {number} limit
 * @param {Tone} tone
 */
export function meter(text, amount, limit, tone = 'busy') {
  return h('div', { class: 'meter' }, text && h('span', { class: 'term' }, text),
    stackedBar([{ label: text, tone, amount }], limit || 1, `${Math.round(100 * amount / (limit || 1))}%`));
}
