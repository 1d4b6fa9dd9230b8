// The console's frame and its routes. The address after `#` names the page and holds its state.

import { ApiError, apiEvents, request, storeLogin, storedLogin } from './api.js';
import { clusterList } from './cluster-list.js';
import { clusterPage } from './cluster-page.js';
import { containerPage } from './container-page.js';
import { h, patch } from './dom.js';
import { fleetPage } from './fleet.js';
import { errorText } from './format.js';
import { announce, watch } from './live.js';
import { logOut, showLogin } from './login.js';
import { overview } from './overview.js';
import { quotaPage } from './quotas.js';
import { templateList } from './templates.js';
import { badge, emptyState, toast } from './widgets.js';

/** @import { Session } from './api.js' */
/** @typedef {{content: Node[], setQuery?: (query: URLSearchParams) => void}} Page */

const THEME_KEY = 'jeroboam.theme';
const OBJECT_PATH = /^\/(clusters|containers)\/([0-9a-f-]{36})$/;

/** @type {Record<import('./live.js').Connection, [import('./widgets.js').Tone, string]>} */
const CONNECTIONS = {
  connecting: ['neutral', 'Connecting'],
  live: ['good', 'Live'],
  polling: ['warn', 'Polling'],
  unreachable: ['bad', 'Disconnected'],
};

/** Aborts when the user logs out, which ends every request and timer. */
let login = new AbortController();

function brand() {
  return h('span', { class: 'brand' }, h('img', { src: new URL('icon.svg', import.meta.url).href, alt: '' }), 'Jeroboam');
}

function toggleTheme() {
  const root = document.documentElement;
  const dark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  root.dataset.theme = dark ? 'light' : 'dark';
  localStorage.setItem(THEME_KEY, root.dataset.theme);
}

/** @param {string} message */
function askForLogin(message) {
  login.abort();
  storeLogin(null);
  showLogin(brand(), message, showConsole);
}

async function leave() {
  login.abort();
  history.replaceState(null, '', location.pathname);
  document.body.replaceChildren(h('div', { class: 'loading', role: 'status' }, 'Logging out…'));
  askForLogin(await logOut());
}

/**
 * @param {string} path
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {Page}
 */
function createPage(path, session, signal) {
  const [, collection, uuid] = OBJECT_PATH.exec(path) ?? [];
  if (uuid) return (collection === 'clusters' ? clusterPage : containerPage)(uuid, session, signal);
  if (path === '/templates') return templateList(session, signal);
  if (path === '/quotas') return quotaPage(session, signal);
  if (path === '/clusters') return clusterList(session, signal);
  if (path === '/overview' && session.operator) return overview(session, signal);
  if (path === '/fleet' && session.operator) return fleetPage(signal);
  return { content: [emptyState('No such page', h('a', { href: '#/clusters' }, 'Go to the clusters'))] };
}

/** @param {Session} session */
function showConsole(session) {
  login = new AbortController();
  const { signal } = login;
  const links = [...(session.operator ? ['Overview', 'Fleet'] : []), 'Clusters', 'Templates', 'Quotas'].map((name) => h('a', { href: `#/${name.toLowerCase()}` }, name));
  const connection = h('span', { role: 'status', 'aria-label': 'Connection' });
  const main = h('main', { class: 'page stack', tabindex: -1 });
  document.body.replaceChildren(
    h('header', { class: 'top' },
      brand(),
      h('nav', { 'aria-label': 'Pages' }, links),
      connection,
      h('span', { class: 'user' }, h('b', {}, session.user_name || session.user_id), h('span', {}, session.project_name || session.project_id)),
      h('button', { class: 'quiet theme', 'aria-label': 'Switch between light and dark', title: 'Light or dark', onclick: toggleTheme }),
      h('button', { class: 'quiet', onclick: leave }, 'Log out')),
    main,
    h('div', { class: 'toasts' }),
  );
  void watch((state) => patch(connection, badge(...CONNECTIONS[state])), signal);

  /** @type {{path: string, page: Page, stop: AbortController} | undefined} */
  let current;
  function route() {
    if (location.hash.length <= '#/'.length) history.replaceState(null, '', links[0]?.hash);
    const [path = '', ...query] = location.hash.slice(1).split('?');
    document.querySelector('dialog')?.close();
    if (current?.path !== path) {
      current?.stop.abort();
      const stop = new AbortController();
      const active = links.find((link) => location.hash.startsWith(link.hash));
      for (const link of links) link.ariaCurrent = link === active ? 'page' : null;
      document.title = active ? `${active.textContent} · Jeroboam` : 'Jeroboam';
      current = { path, stop, page: createPage(path, session, AbortSignal.any([signal, stop.signal])) };
      main.replaceChildren(...current.page.content);
      main.focus({ preventScroll: true });
    }
    current.page.setQuery?.(new URLSearchParams(query.join('?')));
    scrollTo(0, 0);
  }
  addEventListener('hashchange', route, { signal });
  // Tables choose their layout by the width. A phone's toolbar changes only the height.
  let width = innerWidth;
  addEventListener('resize', () => {
    if (innerWidth !== width) announce();
    width = innerWidth;
  }, { signal });
  route();
}

async function start() {
  if (!storedLogin()) return askForLogin('');
  try {
    showConsole(await request('GET', 'console/session'));
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) return;
    document.body.replaceChildren(h('main', { class: 'page' }, emptyState('The API is unreachable', `${errorText(error)} Retrying.`, 'bad')));
    setTimeout(start, 5000);
  }
}

const theme = localStorage.getItem(THEME_KEY);
if (theme) document.documentElement.dataset.theme = theme;
apiEvents.addEventListener('expired', () => askForLogin('Your session has ended. Log in to continue.'));
apiEvents.addEventListener('warning', (event) => event instanceof CustomEvent && toast(event.detail, 'warn'));
void start();
