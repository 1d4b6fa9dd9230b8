// Numbers, times and API terms as text.

const RELATIVE = new Intl.RelativeTimeFormat('en', { style: 'narrow' });

/** @type {[Intl.RelativeTimeFormatUnit, number][]} */
const UNITS = [['day', 86_400_000], ['hour', 3_600_000], ['minute', 60_000]];

/**
 * @param {number} number
 * @param {string} noun in the singular
 */
export function count(number, noun) {
  return `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;
}

/**
 * Turns `CREATE_IN_PROGRESS` or `cluster.create` into words.
 * @param {string} term
 */
export function words(term) {
  const text = term.toLowerCase().replaceAll(/[_.]/g, ' ');
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Turns a phrase of the API into a sentence.
 * @param {string} text
 */
export function sentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/**
 * Orders versions such as `v1.9.2` and `v1.34.0`.
 * @param {string} one
 * @param {string} other
 */
export function compareVersions(one, other) {
  return one.localeCompare(other, 'en', { numeric: true });
}

/** @param {string | number} time */
export function ago(time) {
  const elapsed = Date.now() - new Date(time).getTime();
  const unit = UNITS.find(([, ms]) => elapsed >= ms);
  return unit ? RELATIVE.format(-Math.floor(elapsed / unit[1]), unit[0]) : 'just now';
}

/** @param {string | number} time */
export function clockTime(time) {
  return new Date(time).toLocaleTimeString([], { hourCycle: 'h23' });
}

/** @param {string | number} time */
export function dateTime(time) {
  return new Date(time).toLocaleString([], { dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23' });
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${ms} ms`;
  return ms < 120_000 ? `${(ms / 1000).toFixed(1)} s` : `${Math.round(ms / 60_000)} min`;
}

/**
 * Returns an error's message with a full stop.
 * @param {unknown} error
 */
export function errorText(error) {
  const message = error instanceof Error ? error.message : String(error);
  return message.endsWith('.') ? message : `${message}.`;
}

/**
 * Removes the colour codes from a program's output, which only the logs and the terminal interpret.
 * @param {string} text
 */
export function uncolored(text) {
  return text.replaceAll(/\p{Cc}\[[0-9;]*m/gu, '');
}
