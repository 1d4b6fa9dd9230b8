// The list of clusters. The server filters, sorts and pages it, so the browser holds one page however many clusters exist.

import { openCreateDialog } from './cluster-actions.js';
import { h } from './dom.js';
import { words } from './format.js';
import { keepFresh } from './live.js';
import { clusterProblem, problemCard } from './problems.js';
import { badge, clusterHref, emptyState, relativeTime, statusBadge, table } from './widgets.js';

/** @import { Cluster, Reader, Session } from './api.js' */
/** @typedef {{clusters: Cluster[], hasPrevious: boolean, hasNext: boolean}} ListPage */

const PAGE_SIZE = 50;
const TYPING_PAUSE_MS = 250;
const STATUSES = { '': 'Any status', complete: 'Complete', in_progress: 'In progress', failed: 'Failed' };

/**
 * Returns the address of the list with some parameters replaced. Any change starts at the first page, unless it names another.
 * @param {URLSearchParams} query
 * @param {Record<string, string | undefined>} changes
 */
function href(query, changes) {
  const entries = Object.entries({ ...Object.fromEntries(query), after: '', before: '', ...changes }).filter(([, value]) => value);
  return `#/clusters${entries.length > 0 ? '?' : ''}${new URLSearchParams(entries)}`;
}

/**
 * Both orders are indexed on the server. The default is the newest first.
 * @param {URLSearchParams} query
 */
function order(query) {
  const sort = query.get('sort') ?? '-created';
  return { column: sort.endsWith('name') ? 'name' : 'created', descending: sort.startsWith('-') };
}

/**
 * @param {Reader} reader
 * @param {URLSearchParams} query
 * @returns {Promise<ListPage>}
 */
async function loadPage(reader, query) {
  const [name, status, after, before] = ['name', 'status', 'after', 'before'].map((key) => query.get(key));
  const { column, descending } = order(query);
  const marker = before ?? after;
  // The previous page is the next one in the opposite order. One extra row tells whether another page follows.
  const parameters = new URLSearchParams({
    limit: String(PAGE_SIZE + 1),
    sort_key: column === 'name' ? 'name' : 'id',
    sort_dir: descending === !before ? 'desc' : 'asc',
    ...(marker && { marker }),
    ...(name && { name: `${name.replace(/\*$/, '')}*` }),
    ...(status && { status: `*_${status}` }),
  });
  const response = await reader.get(`v1/clusters/detail?${parameters}`);
  const [clusters, more] = [response.clusters.slice(0, PAGE_SIZE), 'next' in response];
  return before ? { clusters: clusters.reverse(), hasPrevious: more, hasNext: true } : { clusters, hasPrevious: Boolean(after), hasNext: more };
}

/**
 * @param {ListPage} page
 * @param {URLSearchParams} query
 * @param {Session} session
 */
function view({ clusters, hasPrevious, hasNext }, query, session) {
  if (clusters.length === 0) {
    if (query.has('after') || query.has('before')) return [pageGone(query)];
    const filtered = query.has('name') || query.has('status');
    return [filtered ? emptyState('No cluster matches', 'Change or clear the filters.') : emptyState('No clusters yet', 'New clusters appear here.')];
  }
  const { column, descending } = order(query);
  /** @type {(label: string, key: string) => Node} */
  const sortLink = (label, key) => h('a', { href: href(query, { sort: column === key && !descending ? `-${key}` : key }) }, label);
  /** @param {string} key */
  const sorted = (key) => ({ 'aria-sort': column === key && (descending ? 'descending' : 'ascending') });
  /** @type {(label: string, enabled: boolean, changes: Record<string, string | undefined>) => Node} */
  const pageLink = (label, enabled, changes) =>
    h('a', { class: 'button', role: 'link', href: enabled && href(query, changes), 'aria-disabled': !enabled && 'true' }, label);
  const rows = table(clusters, (cluster) => cluster.uuid, [
    [sortLink('Name', 'name'), (cluster) => h('a', { class: 'name', href: clusterHref(cluster.uuid) }, cluster.name || cluster.uuid), sorted('name')],
    ['Status', (cluster) => statusBadge(cluster.status, clusterProblem(cluster) !== null)],
    ['Health', (cluster) => (cluster.hibernation ? badge('neutral', words(cluster.hibernation)) : statusBadge(cluster.health_status))],
    ['Version', (cluster) => Boolean(cluster.coe_version) && h('span', { class: 'term' }, cluster.coe_version)],
    ['Masters requested', (cluster) => cluster.master_count],
    ['Workers requested', (cluster) => cluster.node_count],
    session.all_projects && ['Project', (cluster) => h('code', {}, cluster.project_id)],
    [sortLink('Created', 'created'), (cluster) => relativeTime(cluster.created_at), sorted('created')],
  ]);
  const paging = h('nav', { class: 'buttons', 'aria-label': 'Paging' },
    pageLink('First', hasPrevious, {}),
    pageLink('Previous', hasPrevious, { before: clusters[0]?.uuid }),
    pageLink('Next', hasNext, { after: clusters.at(-1)?.uuid }));
  return [h('div', { class: 'card' }, rows), (hasPrevious || hasNext) && paging];
}

/** @param {URLSearchParams} query */
function pageGone(query) {
  return emptyState('This page of the list no longer exists', h('a', { href: href(query, {}) }, 'Go to the first page'));
}

/**
 * @param {Session} session
 * @param {AbortSignal} signal
 * @returns {import('./main.js').Page}
 */
export function clusterList(session, signal) {
  const name = h('input', { type: 'search', placeholder: 'Name starts with…', 'aria-label': 'Filter by name', 'aria-keyshortcuts': '/' });
  const status = h('select', { 'aria-label': 'Filter by status' }, Object.entries(STATUSES).map(([value, label]) => h('option', { value }, label)));
  const results = h('div', { class: 'stack' });
  let [query, loading, typing] = [new URLSearchParams(), new AbortController(), 0];

  /** @param {URLSearchParams} wanted */
  function load(wanted) {
    loading.abort();
    [query, loading] = [wanted, new AbortController()];
    void keepFresh(results, AbortSignal.any([signal, loading.signal]), {
      load: (reader) => loadPage(reader, wanted),
      view: (page) => view(page, wanted, session),
      relevant: (change) => change.cluster !== null,
      missing: pageGone(wanted),
    });
  }
  function applyFilters() {
    if (signal.aborted) return;
    const address = href(query, { name: name.value.trim(), status: status.value });
    history.replaceState(null, '', address);
    load(new URLSearchParams(address.split('?')[1]));
  }
  status.addEventListener('change', applyFilters);
  name.addEventListener('input', () => {
    clearTimeout(typing);
    typing = setTimeout(applyFilters, TYPING_PAUSE_MS);
  });
  addEventListener('keydown', (event) => {
    if (event.key !== '/' || (event.target instanceof Element && event.target.closest('input, dialog'))) return;
    event.preventDefault();
    name.focus();
  }, { signal });

  const create = session.allowed['cluster:create'] && h('button', { class: 'primary', onclick: openCreateDialog }, 'Create cluster');
  const scope = session.all_projects ? 'All projects' : `Project ${session.project_name || session.project_id}`;
  const heading = h('div', {}, h('h1', {}, 'Clusters'), h('p', { class: 'muted' }, scope));
  // This is the first page of those who have no overview.
  const problems = session.operator ? [] : [problemCard(session, signal)];
  return {
    content: [...problems, h('div', { class: 'heading' }, heading, h('div', { class: 'buttons' }, name, status, create)), results],
    setQuery(wanted) {
      [name.value, status.value] = [wanted.get('name') ?? '', wanted.get('status') ?? ''];
      load(wanted);
    },
  };
}
