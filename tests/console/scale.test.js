// The pages with 10,000 clusters. The tests assert that the browser's work is bounded; times are only printed.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { launchBrowser, listedNames, logIn, openConsole, region, visit } from './browser.js';
import { Group, PATIENCE_MS, until } from './members.js';

/** @import { Page } from 'playwright-core' */

const CLUSTERS = 10_000;
const PAGE_SIZE = 50;
const browser = await launchBrowser();
const group = new Group();

/** @param {number} number */
const nameOf = (number) => `fleet-${String(number).padStart(5, '0')}`;

before(async () => {
  // Polling 10,000 idle clusters every few seconds would take most of a small machine in a debug build.
  await group.start(3, { 'conductor.poll_min': '30m', 'conductor.poll_max': '1h', 'conductor.health_timeout': '2h' });
  const template = await group.createTemplate('blue-token', { name: 'small', driver: 'local', tls_disabled: true });
  let next = 0;
  await Promise.all(Array.from({ length: 32 }, async () => {
    while (next < CLUSTERS) await group.createCluster('blue-token', nameOf(next++), template);
  }));
  const settled = async () => (await group.call('operator-token', 'GET', '/v1/jeroboam/operations?limit=1')).operations.length === 0;
  await until('all clusters are complete', settled, 10 * PATIENCE_MS);
});
after(() => Promise.all([browser.close(), group.stop()]));

/**
 * Runs `action`, waits until the list shows exactly the clusters from `first` in steps of `step`, and prints the time.
 * @param {import('node:test').TestContext} t
 * @param {Page} page
 * @param {string} title
 * @param {() => Promise<unknown>} action
 */
async function expectPage(t, page, title, action, { first = 0, step = 1, length = PAGE_SIZE }) {
  const began = performance.now();
  await action();
  await page.waitForFunction((name) => document.querySelector('tbody a')?.textContent === name, nameOf(first));
  t.diagnostic(`${title}: ${Math.round(performance.now() - began)} ms`);
  assert.deepEqual(await listedNames(page), Array.from({ length }, (_, position) => nameOf(first + position * step)));
}

test('the list loads one page at a time, and keeps its state in the address', async (t) => {
  const page = await openConsole(t, browser, group.member(2).url);
  /** @type {string[]} */
  const limits = [];
  page.on('request', (request) => request.url().includes('/v1/clusters') && limits.push(new URL(request.url()).searchParams.get('limit') ?? ''));
  await logIn(page, 'blue-token');
  /** @param {string} name */
  const click = (name) => () => page.getByRole('link', { name: new RegExp(`^${name}`) }).click();

  await expectPage(t, page, 'sorting by name', click('Name'), { first: 0 });
  await expectPage(t, page, 'the next page', click('Next'), { first: 50 });
  await expectPage(t, page, 'the next page', click('Next'), { first: 100 });
  await expectPage(t, page, 'reloading', () => page.reload(), { first: 100 });
  await expectPage(t, page, 'the previous page', click('Previous'), { first: 50 });
  await expectPage(t, page, 'going back', () => page.goBack(), { first: 100 });
  await expectPage(t, page, 'reversing the order', click('Name'), { first: CLUSTERS - 1, step: -1 });
  const filter = () => page.getByLabel('Filter by name').fill('fleet-0000');
  await expectPage(t, page, 'a filter that reads all clusters', filter, { first: 9, step: -1, length: 10 });
  const [marker] = (await group.call('blue-token', 'GET', `/v1/clusters?name=${nameOf(CLUSTERS - 21)}`)).clusters;
  await expectPage(t, page, 'the last page', () => visit(page, `/clusters?sort=name&after=${marker.uuid}`), { first: CLUSTERS - 20, length: 20 });
  assert.equal(await page.getByRole('link', { name: 'Next' }).getAttribute('aria-disabled'), 'true');
  await region(page, 'Problems').getByText('None reported').waitFor();
  const [oldest] = (await group.call('blue-token', 'GET', '/v1/clusters?limit=1')).clusters;
  await group.call('operator-token', 'POST', `/v1/jeroboam/clusters/${oldest.uuid}/reset-status`, { status: 'UPDATE_FAILED', reason: 'test' });
  await region(page, 'Problems').getByRole('link', { name: oldest.name }).waitFor();
  assert.deepEqual(new Set(limits), new Set([String(PAGE_SIZE + 1)]));
});

test('the ownership map draws buckets from a small response', async (t) => {
  const page = await openConsole(t, browser, group.member(2).url);
  const [response] = await Promise.all([page.waitForResponse('**/ownership/summary'), logIn(page, 'operator-token')]);
  assert.ok((await response.body()).length < 2048);
  await region(page, 'Clusters').getByText('10,000').waitFor();
  await region(page, 'Ownership').getByText('One cell per 20 clusters').waitFor();
  const cells = await page.locator('.cells .cell').count();
  assert.ok(cells >= 500 && cells < 520, `${cells} cells`);
});
