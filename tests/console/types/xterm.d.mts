// The member serves vendor/xterm.mjs beside the console's own modules.
export { Terminal, IBufferCell } from '@xterm/xterm';
