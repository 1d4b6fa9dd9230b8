// The login page, and logging out.

import { ApiError, request, storeLogin, storedLogin } from './api.js';
import { requestForm } from './dialog.js';
import { h } from './dom.js';
import { field, notice } from './widgets.js';

/** @param {string} name */
const secret = (name) => h('input', { name, type: 'password', required: true, autocomplete: name === 'password' ? 'current-password' : 'off' });

/**
 * @param {string} name
 * @param {string} value
 */
const text = (name, value = '') =>
  h('input', { name, value, required: true, autocapitalize: 'none', spellcheck: 'false', autocomplete: name === 'username' && 'username' });

/** The fields of each login method. Their names are those of `POST /console/login`. */
const METHODS = {
  Password: () => [
    h('div', { class: 'pair' }, field('User name', text('username')), field('Password', secret('password'))),
    field('Project', text('project_name')),
    h('div', { class: 'pair' }, field('User domain', text('user_domain_name', 'Default')), field('Project domain', text('project_domain_name', 'Default'))),
  ],
  'Application credential': () => [field('ID', text('application_credential_id')), field('Secret', secret('application_credential_secret'))],
  Token: () => [field('Token', secret('token'), usesKeystone() ? 'From “openstack token issue”.' : 'From this installation’s token file.')],
};

function usesKeystone() {
  return document.documentElement.dataset.login === 'keystone';
}

/** @param {Record<string, string>} values */
async function logIn(values) {
  const issued = values.token === undefined;
  const token = values.token?.trim() ?? (await request('POST', 'console/login', { body: values })).token;
  if (!/^[ -~]+$/.test(token)) throw new Error('A token consists of ASCII characters');
  const session = await request('GET', 'console/session', { token }).catch((error) => {
    throw error instanceof ApiError && error.status === 401 ? new Error('This token is invalid or has expired') : error;
  });
  storeLogin({ token, issued });
  return session;
}

/**
 * @param {Node} brand
 * @param {string} message why the user has to log in
 * @param {(session: import('./api.js').Session) => void} done
 */
export function showLogin(brand, message, done) {
  const methods = Object.entries(METHODS).filter(([name]) => usesKeystone() || name === 'Token');
  const slot = h('div');
  const choices = methods.map(([name]) => h('button', { type: 'button', onclick: () => choose(name) }, name));
  /** @param {string | undefined} chosen */
  function choose(chosen) {
    for (const choice of choices) choice.ariaPressed = String(choice.textContent === chosen);
    const fields = methods.find(([name]) => name === chosen)?.[1]() ?? [];
    slot.replaceChildren(requestForm(fields, [h('button', { class: 'primary' }, 'Log in')], async (values) => done(await logIn(values))));
    slot.querySelector('input')?.focus();
  }
  document.title = 'Log in · Jeroboam';
  document.body.replaceChildren(
    h('main', { class: 'login card stack' },
      h('h1', {}, brand),
      message !== '' && notice('warn', message),
      !isSecureContext && notice('warn', 'This connection is not encrypted. Others on the network can read your input.'),
      choices.length > 1 && h('div', { class: 'segments', role: 'group', 'aria-label': 'Login method' }, choices),
      slot),
  );
  choose(methods[0]?.[0]);
}

/**
 * Forgets the token, and revokes it if the console obtained it. A pasted token may be in use elsewhere.
 * @returns {Promise<string>} a warning, or nothing
 */
export async function logOut() {
  const login = storedLogin();
  storeLogin(null);
  try {
    if (login?.issued) await request('POST', 'console/logout', { token: login.token });
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 401)) return 'You are logged out, but the token could not be revoked in Keystone.';
  }
  return '';
}
