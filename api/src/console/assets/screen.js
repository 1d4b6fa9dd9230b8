// The screen of a VT102 terminal. A library such as xterm.js needs inline styles, which the page's security policy forbids.

/** @typedef {{char: string, inverse: boolean}} Cell */

const HISTORY_MAX = 1000;
const SEQUENCE_MAX = 1024;
const ESC = '\x1b';
/** @type {Cell} */
const BLANK = { char: ' ', inverse: false };

/** @type {(value: number, least: number, most: number) => number} */
const clamp = (value, least, most) => Math.max(least, Math.min(value, most));

export class Screen {
  /** @type {Cell[][]} */
  lines = [];
  /** The lines that have scrolled off the top. @type {string[]} */
  history = [];
  /** The cursor's column is one past the last while a wrap is pending. */
  x = 0;
  y = 0;
  inverse = false;
  inserts = false;
  /** Whether the program expects `ESC O` before a cursor key. */
  applicationKeys = false;
  saved = { x: 0, y: 0 };
  /** The unfinished escape sequence, if any. */
  sequence = '';

  /**
   * @param {number} rows
   * @param {number} columns
   * @param {(text: string) => void} reply sends a report that the program has asked for
   */
  constructor(rows, columns, reply) {
    this.rows = rows;
    this.columns = columns;
    this.reply = reply;
    this.top = 0;
    this.bottom = rows - 1;
    this.lines = this.blankLines(rows);
  }

  /** @param {number} count */
  blanks(count) {
    return Array.from({ length: count }, () => BLANK);
  }

  /** @param {number} count */
  blankLines(count) {
    return Array.from({ length: count }, () => this.blanks(this.columns));
  }

  /** @param {number} columns */
  resize(columns) {
    this.columns = columns;
    this.lines = this.lines.map((line) => [...line, ...this.blanks(columns)].slice(0, columns));
    this.moveTo(this.y, this.x);
  }

  /** @param {string} text */
  write(text) {
    for (const char of text) {
      if (this.sequence) this.extend(char);
      else if (char < ' ' || (char >= '\x7f' && char < '\xa0')) this.control(char);
      else this.print(char);
    }
  }

  /** @param {string} char */
  print(char) {
    if (this.x >= this.columns) this.write('\r\n');
    this.edit(this.x, this.inserts ? 0 : 1, [{ char, inverse: this.inverse }]);
    this.x += 1;
  }

  /**
   * Replaces cells of the cursor's line, which keeps its length.
   * @param {number} start
   * @param {number} count
   * @param {Cell[]} cells
   */
  edit(start, count, cells) {
    const line = this.lines[this.y] ?? [];
    line.splice(start, count, ...cells);
    line.push(...this.blanks(Math.max(0, this.columns - line.length)));
    line.length = this.columns;
  }

  /**
   * @param {number} y
   * @param {number} x
   */
  moveTo(y, x) {
    [this.y, this.x] = [clamp(y, 0, this.rows - 1), clamp(x, 0, this.columns - 1)];
  }

  /**
   * Moves the lines from `top` to the end of the scrolling region up, or down if `count` is negative.
   * @param {number} top
   * @param {number} count
   */
  scroll(top, count) {
    const length = clamp(Math.abs(count), 0, this.bottom + 1 - top);
    const [from, to] = count > 0 ? [top, this.bottom + 1 - length] : [this.bottom + 1 - length, top];
    const removed = this.lines.splice(from, length);
    this.lines.splice(to, 0, ...this.blankLines(length));
    return removed;
  }

  lineFeed() {
    if (this.y !== this.bottom) return this.moveTo(this.y + 1, this.x);
    const [line = []] = this.scroll(this.top, 1);
    if (this.top === 0 && this.history.push(line.map((cell) => cell.char).join('').trimEnd()) > HISTORY_MAX) this.history.shift();
  }

  /** @param {string} char */
  control(char) {
    if (char === ESC) this.sequence = ESC;
    else if (char === '\r') this.x = 0;
    else if (char === '\b') this.moveTo(this.y, Math.min(this.x, this.columns - 1) - 1);
    else if (char === '\t') this.moveTo(this.y, this.x + 8 - (this.x % 8));
    else if ('\n\v\f'.includes(char)) this.lineFeed();
  }

  /**
   * Adds a character to the escape sequence, and runs that once it is complete. Unknown sequences are dropped.
   * @param {string} char
   */
  extend(char) {
    const body = (this.sequence += char).slice(1);
    const isString = ']PX^_'.includes(body.charAt(0));
    const isOpen = isString ? char !== '\x07' && !body.endsWith(`${ESC}\\`) : /^(\[[ -?]*|[ -/]+)$/.test(body);
    if (isOpen && body.length < SEQUENCE_MAX) return;
    this.sequence = '';
    if (body.startsWith('[')) this.command(char, body.slice(1, -1));
    else if (body === 'D') this.lineFeed();
    else if (body === 'E') this.write('\r\n');
    else if (body === 'M' && this.y === this.top) this.scroll(this.top, -1);
    else if (body === 'M') this.moveTo(this.y - 1, this.x);
    else if (body === '7') this.saved = { x: this.x, y: this.y };
    else if (body === '8') this.moveTo(this.saved.y, this.saved.x);
    else if (body === 'c') this.write(`${ESC}[m${ESC}[4l${ESC}[r${ESC}[2J`);
  }

  /**
   * Runs a control sequence.
   * @param {string} final
   * @param {string} parameters
   */
  command(final, parameters) {
    if (parameters === '?1' && 'hl'.includes(final)) this.applicationKeys = final === 'h';
    if (!/^[\d;]*$/.test(parameters)) return;
    const numbers = parameters.split(';').map((number) => Math.min(Number(number), 9999));
    const [first = 0, second = 0] = numbers;
    const [count, { x, y, columns }] = [first || 1, this];
    const isInRegion = y >= this.top && y <= this.bottom;
    switch (final) {
      case 'A': return this.moveTo(y - count, x);
      case 'B': return this.moveTo(y + count, x);
      case 'C': return this.moveTo(y, x + count);
      case 'D': return this.moveTo(y, x - count);
      case 'G': return this.moveTo(y, count - 1);
      case 'd': return this.moveTo(count - 1, x);
      case 'H': case 'f': return this.moveTo(count - 1, second - 1);
      case 'J': return this.eraseScreen(first);
      case 'K': return this.eraseLine(first);
      case 'L': case 'M': return void (isInRegion && this.scroll(y, final === 'M' ? count : -count));
      case 'P': return this.edit(x, count, []);
      case '@': return this.edit(x, 0, this.blanks(Math.min(count, columns)));
      case 'h': case 'l': return void (first === 4 && (this.inserts = final === 'h'));
      case 'm': return this.setStyle(numbers);
      case 'n': return void (first === 6 && this.reply(`${ESC}[${y + 1};${Math.min(x + 1, columns)}R`));
      case 'r':
        this.bottom = clamp((second || this.rows) - 1, 0, this.rows - 1);
        this.top = clamp(count - 1, 0, this.bottom);
        return this.moveTo(0, 0);
    }
  }

  /**
   * Of all styles, only inverse video is shown.
   * @param {number[]} numbers
   */
  setStyle(numbers) {
    for (const number of numbers) {
      // The numbers that follow are a colour.
      if (number === 38 || number === 48) return;
      if ([0, 7, 27].includes(number)) this.inverse = number === 7;
    }
  }

  /** @param {number} part 0 from the cursor on, 1 up to it, 2 all */
  eraseLine(part) {
    const [start, end] = [part === 0 ? this.x : 0, part === 1 ? this.x + 1 : this.columns];
    this.edit(start, end - start, this.blanks(Math.max(0, end - start)));
  }

  /** @param {number} part as for a line, and 3 the history */
  eraseScreen(part) {
    if (part === 3) return void (this.history = []);
    this.eraseLine(part);
    this.lines = this.lines.map((line, y) => ((y < this.y && part !== 0) || (y > this.y && part !== 1) ? this.blanks(this.columns) : line));
  }

  /**
   * Returns the screen as runs of text with the same style. The cursor is an inverse cell.
   * @returns {{text: string, inverse: boolean}[]}
   */
  runs() {
    const runs = [{ text: this.history.map((line) => `${line}\n`).join(''), inverse: false }];
    this.lines.forEach((line, y) => [...line, { char: '\n', inverse: false }].forEach((cell, x) => {
      const [inverse, last] = [cell.inverse !== (y === this.y && x === Math.min(this.x, this.columns - 1)), runs.at(-1)];
      if (last?.inverse === inverse) last.text += cell.char;
      else runs.push({ text: cell.char, inverse });
    }));
    return runs;
  }
}
