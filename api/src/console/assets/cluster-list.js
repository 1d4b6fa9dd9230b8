// The list of clusters. The server filters, sorts and pages it, so the browser holds one page however many clusters exist.

import { loadOutlines } from './api.js';
import { openCreateDialog } from './cluster-actions.js';
import { h } from './dom.js';
import { attentionLinks } from './fleet.js';
import { count, words } from './format.js';
import { keepFresh } from './live.js';
import { clusterProblem, failingBadge, findingOf, problemCard } from './problems.js';
import { badge, clusterHref, emptyState, relativeTime, statusBadge, table } from './widgets.js';

/** @import { Cluster, Outline, Reader, Session } from './api.js' */
/** @typedef {{clusters: Cluster[], outlines: Map<string, Outline>, hasPrevious: boolean, hasNext: boolean}} ListPage */

const PAGE_SIZE = 50;
const TYPING_PAUSE_MS = 250;
/** The filters that links set, and that the API takes as they are. */
const LINKED_FILTERS = ['problem', 'finding', 'upgradable', 'coe_version'];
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
    ...Object.fromEntries([...query].filter(([key]) => LINKED_FILTERS.includes(key))),
  });
  const response = await reader.get(`v1/clusters/detail?${parameters}`);
  /** @type {Cluster[]} */
  const clusters = response.clusters.slice(0, PAGE_SIZE);
  const hasMore = 'next' in response;
  const outlines = await loadOutlines(reader, clusters.map(({ uuid }) => uuid));
  if (before) return { clusters: clusters.reverse(), outlines, hasPrevious: hasMore, hasNext: true };
  return { clusters, outlines, hasPrevious: Boolean(after), hasNext: hasMore };
}

/** @param {Cluster} cluster */
function versionCell(cluster) {
  const behind = findingOf(cluster, 'group-behind');
  return Boolean(cluster.coe_version) && [
    h('div', { class: 'subject' }, h('span', { class: 'word' }, cluster.coe_version), behind && badge('warn', 'Group behind')),
    behind && h('p', { class: 'cause muted' }, behind.cause.replace(/^.*?, but the node group /, '')),
  ];
}

/**
 * @param {Cluster} cluster
 * @param {Outline} [outline]
 */
function healthCell(cluster, outline) {
  if (cluster.hibernation) return badge('neutral', words(cluster.hibernation));
  const failing = failingBadge(cluster, outline);
  return failing && cluster.health_status === 'HEALTHY' ? failing
    : h('div', { class: 'subject' }, statusBadge(cluster.health_status, clusterProblem(cluster) !== null), failing);
}

/**
 * @param {ListPage} page
 * @param {URLSearchParams} query
 * @param {Session} session
 */
function view({ clusters, outlines, hasPrevious, hasNext }, query, session) {
  if (clusters.length === 0) {
    if (query.has('after') || query.has('before')) return [pageGone(query)];
    const filtered = ['name', 'status', ...LINKED_FILTERS].some((key) => query.has(key));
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
    ['Version', versionCell],
    ['Upgrade to', ({ uuid }) => Boolean(outlines.get(uuid)?.upgrade) && h('span', { class: 'word' }, outlines.get(uuid)?.upgrade?.name)],
    ['Health', (cluster) => healthCell(cluster, outlines.get(cluster.uuid))],
    ['Status', (cluster) => statusBadge(cluster.status, clusterProblem(cluster) !== null || Boolean(failingBadge(cluster, outlines.get(cluster.uuid))))],
    ['Requested', (cluster) => h('span', { class: 'term' }, `${count(cluster.master_count, 'master')}, ${count(cluster.node_count, 'worker')}`)],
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
  const attention = attentionLinks(signal);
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
    content: [...problems, h('div', { class: 'heading' }, heading, h('div', { class: 'buttons' }, name, status, create)), attention.element, results],
    setQuery(wanted) {
      [name.value, status.value] = [wanted.get('name') ?? '', wanted.get('status') ?? ''];
      attention.show(wanted);
      load(wanted);
    },
  };
}
