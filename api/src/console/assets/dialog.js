// Forms that send a request, and the modal dialog around them.

import { ENGINE_TIMEOUT_MS, createWriter } from './api.js';
import { h, patch } from './dom.js';
import { errorText } from './format.js';
import { announce } from './live.js';
import { notice, toast } from './widgets.js';

/** @import { Child } from './dom.js' */
/** @typedef {(values: Record<string, string>) => Promise<boolean | void>} Submit */

/**
 * Builds a form that shows the error of `submit` and keeps the user's input.
 * @param {Child[]} fields
 * @param {HTMLButtonElement[]} buttons
 * @param {Submit} submit
 */
export function requestForm(fields, buttons, submit) {
  const problem = h('div', { class: 'problem' });
  const form = h('form', { class: 'stack' }, fields, problem, h('div', { class: 'buttons' }, buttons));
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    if (form.ariaBusy === 'true') return;
    form.ariaBusy = 'true';
    patch(problem);
    try {
      await submit(Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)])));
    } catch (error) {
      patch(problem, notice('bad', errorText(error)));
    }
    form.ariaBusy = 'false';
  });
  return form;
}

/**
 * Opens a dialog that closes when `submit` succeeds, unless that returns false.
 * @param {{title: string, action: string, danger?: boolean, fields: Child[], submit: Submit}} options
 */
export function openDialog({ title, action, danger = false, fields, submit }) {
  const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' }, h('h2', { id: 'dialog-title' }, title));
  const cancel = h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel');
  const form = requestForm(fields, [cancel, h('button', { class: danger ? 'danger' : 'primary' }, action)], async (values) => {
    try {
      if ((await submit(values)) === false) return;
    } catch (error) {
      // The user may have closed the dialog while the request was running.
      if (!dialog.open) toast(`${title}: ${errorText(error)}`, 'bad');
      throw error;
    }
    dialog.close();
  });
  dialog.append(form);
  dialog.addEventListener('close', () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * Asks before it sends a request without a body.
 * @param {{title: string, action: string, danger?: boolean, text: string, method: string, path: string, done?: () => unknown}} options
 */
export function openConfirmDialog({ text, method, path, done, ...options }) {
  const write = createWriter(ENGINE_TIMEOUT_MS);
  openDialog({
    ...options,
    fields: [h('p', {}, text)],
    async submit() {
      await write(method, path);
      accepted(`${options.title}: accepted.`);
      done?.();
    },
  });
}

/**
 * Reports an accepted request, and reloads the page.
 * @param {string} message
 */
export function accepted(message) {
  toast(message);
  announce();
}
