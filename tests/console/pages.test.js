// Every page and action, on three members with static tokens. The tests run in order and share the members.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { button, confirm, connectionIs, launchBrowser, listedNames, logIn, openConsole, openTab, region, showAllEvents, statusIs, submit, visit } from './browser.js';
import { Group, MARKUP, until } from './members.js';

/** @import { Page } from 'playwright-core' */

const browser = await launchBrowser();
const group = new Group();
before(async () => {
  await group.start(3);
  await group.createTemplate('operator-token', { name: 'standard', public: true });
});
after(() => Promise.all([browser.close(), group.stop()]));

/**
 * @param {import('node:test').TestContext} t
 * @param {string} token
 */
async function loggedIn(t, token, member = 1) {
  const page = await openConsole(t, browser, group.member(member).url);
  await logIn(page, token);
  return page;
}

/**
 * @param {Page} page
 * @param {string} name
 */
async function fillCreateDialog(page, name) {
  await button(page, 'Create cluster').click();
  await page.getByLabel('Template').selectOption({ label: 'standard (swarm)' });
  await page.getByLabel('Name', { exact: true }).fill(name);
}

test('a token logs in, survives a reload, and is forgotten at logout', async (t) => {
  const page = await openConsole(t, browser, group.member(2).url);
  await submit(page, { Token: 'wrong' });
  await page.getByRole('alert').getByText('This token is invalid').waitFor();
  await logIn(page, 'blue-token');
  await page.reload();
  await page.getByText('No clusters yet').waitFor();
  assert.deepEqual(await page.context().cookies(), []);
  await button(page, 'Log out').click();
  await button(page, 'Log in').waitFor();
  assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length), 0);
});

test('the page loads again after a file was lost, but not forever', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  for (const file of ['dom.js', 'console.css']) {
    await page.route(`**/${file}`, (route) => route.abort(), { times: 1 });
    await Promise.all([page.waitForResponse(`**/${file}`), page.reload()]);
    await connectionIs(page, 'Live');
  }
  await page.route('**/main.js', (route) => route.abort());
  await page.reload();
  await page.getByText('files could not be loaded').waitFor();
});

test('the member serves the pinned xterm.js unchanged, with its license', async () => {
  for (const [served, original] of [['xterm.mjs', 'lib/xterm.mjs'], ['xterm-LICENSE.txt', 'LICENSE']]) {
    const text = await (await fetch(`${group.member(1).url}/console/assets/${served}`)).text();
    assert.ok(text === await readFile(new URL(`node_modules/@xterm/xterm/${original}`, import.meta.url), 'utf8'), `${served} differs`);
  }
});

test('a cluster is created, resized and deleted', async (t) => {
  const page = await loggedIn(t, 'blue-token', 3);
  await fillCreateDialog(page, '1st');
  await button(page, 'Create').click();
  await page.getByRole('dialog').getByText('name must begin with a letter').waitFor();
  await submit(page, { Name: 'web', Workers: '2' });
  await statusIs(page, 'Create complete');
  const nodes = region(page, 'Nodes').locator('tbody tr');
  await openTab(page, 'Nodes');
  await until('three nodes are shown', async () => (await nodes.count()) === 3);
  await showAllEvents(page);
  await region(page, 'Events').getByText('cluster.created').waitFor();
  await region(page, 'Events').getByRole('row', { name: /operation.ended.* web .*cluster.create/ }).waitFor();

  await button(page, 'Resize').click();
  await submit(page, { Nodes: '4' });
  await statusIs(page, 'Update complete');
  await openTab(page, 'Nodes');
  await until('five nodes are shown', async () => (await nodes.count()) === 5);
  await openTab(page, 'Activity');
  assert.equal(await region(page, 'Operations').locator('summary').getByText('Succeeded').count(), 2);

  await button(page, 'Protect').click();
  await confirm(page, 'Protect');
  await button(page, 'Delete').waitFor({ state: 'detached' });
  await button(page, 'Unprotect').click();
  await confirm(page, 'Unprotect');

  await button(page, 'Delete').click();
  await submit(page, { 'Type the cluster’s name to confirm': 'other' });
  await page.getByRole('dialog').getByText('The name is web').waitFor();
  await submit(page, { 'Type the cluster’s name to confirm': 'web' });
  await page.getByText('No such cluster').waitFor();
  assert.deepEqual((await group.call('blue-token', 'GET', '/v1/clusters')).clusters, []);
});

test('node groups are added, edited and deleted, and an upgrade shows its nodes first', async (t) => {
  const page = await loggedIn(t, 'green-token');
  const [old] = await Promise.all(['old', 'new'].map((name) => group.createTemplate('green-token', { name, coe: 'swarm-mode', image_id: name, docker_volume_size: 1 })));
  const uuid = await group.createCluster('green-token', 'grouped', old ?? '');
  await visit(page, `/clusters/${uuid}`);
  await button(page, 'Add node group').click();
  await submit(page, { Name: 'pool', Nodes: '2' });
  const row = region(page, 'Node groups').getByRole('row', { name: /^pool/ });
  await row.getByText('Create complete').waitFor();
  await until('both nodes exist', async () => (await row.locator('[data-label="Existing"]').textContent()) === '2');
  await button(page, 'Edit pool').click();
  await button(page, 'Save').click();
  await page.getByRole('dialog').getByText('No field has been changed').waitFor();
  await submit(page, { Maximum: '7' });
  await until('the limit is set', async () => (await group.call('green-token', 'GET', `/v1/clusters/${uuid}/nodegroups/pool`)).max_node_count === 7);
  assert.equal(await button(page, 'Delete default-worker').count(), 0);
  await button(page, 'Delete pool').click();
  await confirm(page, 'Delete');
  const plan = page.getByRole('status', { name: 'Plan' });
  await plan.getByText('These nodes are replaced or removed').waitFor();
  await confirm(page, 'Delete');
  await row.waitFor({ state: 'detached' });

  await button(page, 'Upgrade').click();
  await page.getByLabel('Template').selectOption({ label: 'new (swarm-mode)' });
  assert.deepEqual(await page.getByLabel('Template').locator('option').allTextContents(), ['new (swarm-mode)']);
  await submit(page, { 'Nodes at a time': '1' });
  await plan.getByText('minion-000000').waitFor();
  // An edit withdraws the plan, so that the next press confirms nothing unseen.
  await submit(page, { 'Nodes at a time': '2' });
  await plan.getByText('minion-000000').waitFor();
  assert.equal((await group.call('green-token', 'GET', `/v1/clusters/${uuid}/operations`)).operations[0].kind, 'nodegroup.delete');
  await page.keyboard.press('Enter');
  await region(page, 'In progress').getByText(/^\d of \d nodes/).waitFor();
  for (const action of ['Pause', 'Abort']) {
    await page.getByRole('main').getByRole('button', { name: action }).click();
    await confirm(page, action);
    await (action === 'Pause' ? button(page, 'Resume').waitFor() : statusIs(page, 'Update failed'));
  }

  await group.call('green-token', 'DELETE', `/v1/clusters/${uuid}`);
  await page.getByText('No such cluster').waitFor();
});

test('a creation whose response was lost is repeated without a second cluster', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  let isLost = false;
  await page.route('**/v1/clusters', async (route) => {
    if (isLost || route.request().headers()['jeroboam-dry-run']) return route.continue();
    isLost = true;
    await route.fetch();
    return route.abort();
  });
  await fillCreateDialog(page, 'blue-once');
  await button(page, 'Create').click();
  await page.getByRole('dialog').getByText('did not respond').waitFor();
  await button(page, 'Create').click();
  await statusIs(page, 'Create complete');
  assert.equal((await group.call('blue-token', 'GET', '/v1/clusters?name=blue-once')).clusters.length, 1);
});

test('a failed creation shows its reason and is retried', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  await group.request({ 'fail-stacks': true });
  t.after(() => group.request({ 'fail-stacks': false }));
  const uuid = await group.createCluster('blue-token', 'blue-retried', 'standard');
  await visit(page, `/clusters/${uuid}`);
  await statusIs(page, 'Create failed');
  assert.deepEqual(await page.getByRole('main').getByRole('button').allTextContents(), ['Retry', 'Protect', 'Delete']);
  await page.getByRole('alert').getByText((await group.call('blue-token', 'GET', `/v1/clusters/${uuid}`)).status_reason).waitFor();
  await openTab(page, 'Activity');
  await region(page, 'Events').getByText('Failure', { exact: true }).first().waitFor();
  await visit(page, '/clusters');
  await region(page, 'Problems').getByRole('listitem').filter({ hasText: /Create failed.*retry the operation/s }).getByRole('link', { name: 'blue-retried' }).click();
  await group.request({ 'fail-stacks': false });
  await button(page, 'Retry').click();
  await confirm(page, 'Retry');
  await statusIs(page, 'Create complete');
});

test('the first page names nodes that are not ready, and never takes a partial read for no problems', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  const problems = region(page, 'Problems');
  const [model] = (await group.call('blue-token', 'GET', '/v1/clusters/detail')).clusters;
  /** @type {(response: {json?: unknown, status?: number}, ...texts: string[]) => Promise<void>} */
  const expectFor = async (response, ...texts) => {
    await page.route('**/v1/clusters/detail?problem=true*', (route) => route.fulfill(response));
    await page.reload();
    for (const text of texts) await problems.getByText(text).waitFor();
    assert.equal(await problems.getByText('None reported').count(), Number(texts.includes('None reported')));
  };
  /** @type {(health_status: string, ...findings: object[]) => {json: unknown}} */
  const health = (health_status, ...findings) => ({ json: { clusters: [{ ...model, health_status, findings }] } });
  const stopped = { code: 'server-stopped', cause: `the server of ${MARKUP} is SHUTOFF`, remedy: 'start it' };
  const silent = { code: 'api-unavailable', cause: 'the API does not work', detail: 'connection refused', remedy: 'check the masters' };
  await expectFor(health('UNHEALTHY', stopped, silent), stopped.cause, 'Start it.');
  await expectFor(health('UNKNOWN', silent), 'the API does not work: connection refused', 'Check the masters.');
  await expectFor({ json: { clusters: [model], next: 'more' } }, 'Not fully checked', 'Only the newest');
  await expectFor({ status: 403, json: {} }, 'clusters with a problem could not be read');
  await expectFor(health('HEALTHY', { code: 'masters-crowded', warning: true, cause: 'shared', remedy: 'replace one' }), 'None reported');

  // Without a reload, so that the earlier verdict has to be withdrawn.
  await page.route('**/v1/containers?*', (route) => route.abort());
  await problems.getByText('containers with a problem could not be read').waitFor();
  assert.equal(await problems.getByText('None reported').count(), 0);
});

test('a Kubernetes cluster’s kubeconfig is downloaded', async (t) => {
  const single = new Group();
  t.after(() => single.stop());
  await single.start(1);
  await single.request({ 'stack-api': `https://${(await single.request('kubernetes')).address}` });
  const uuid = await single.createCluster('green-token', 'kube', await single.createTemplate('green-token', { name: 't', coe: 'kubernetes' }));
  // The master has its certificate signed, as a booting node does.
  const options = 'req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=master -addext subjectAltName=IP:127.0.0.1';
  const [key, csr] = execFileSync('openssl', options.split(' '), { encoding: 'utf8', stdio: 'pipe' }).split(/(?=-----BEGIN)/);
  const signed = await single.call('green-token', 'POST', '/v1/certificates', { cluster_uuid: uuid, csr });
  const ca = await single.call('green-token', 'GET', `/v1/certificates/${uuid}`);
  await single.request({ 'kubernetes-tls': { certificate: signed.pem, key, client_cas: ca.pem } });

  const page = await openConsole(t, browser, single.member(1).url);
  await logIn(page, 'green-token');
  await page.getByRole('table').getByRole('link', { name: 'kube' }).click();
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download kubeconfig').click()]);
  assert.equal(download.suggestedFilename(), 'kube.kubeconfig');
  const config = JSON.parse(await readFile(await download.path(), 'utf8'));
  assert.equal(config.clusters[0].cluster.server, (await single.call('green-token', 'GET', `/v1/clusters/${uuid}`)).api_address);
  assert.match(atob(config.users[0].user['client-key-data']), /PRIVATE KEY/);
});

test('one tenant never sees another’s objects or the operator’s page', async (t) => {
  const page = await openConsole(t, browser, group.member(2).url);
  // Record all that the browser receives, including the event stream, and not only the page's content.
  const devtools = await page.context().newCDPSession(page);
  let received = '';
  devtools.on('Network.responseReceived', ({ requestId }) => {
    const collect = (/** @type {string} */ base64) => (received += atob(base64));
    devtools.on('Network.dataReceived', (event) => event.requestId === requestId && collect(event.data ?? ''));
    devtools.send('Network.streamResourceContent', { requestId }).then(
      ({ bufferedData }) => collect(bufferedData),
      () => devtools.send('Network.getResponseBody', { requestId }).then(({ body }) => (received += body), () => {}),
    );
  });
  await devtools.send('Network.enable');
  await logIn(page, 'blue-token');
  const foreign = await group.createCluster('green-token', 'green-secret', await group.createTemplate('green-token', { name: 'green-template' }));
  await group.createCluster('blue-token', 'blue-later', 'standard');
  await page.getByRole('link', { name: 'blue-later' }).waitFor();
  assert.deepEqual(await listedNames(page), ['blue-later', 'blue-retried', 'blue-once']);
  await page.getByLabel('Filter by name').fill('gree');
  await page.getByText('No cluster matches').waitFor();
  await fillCreateDialog(page, 'unused');
  assert.deepEqual(await page.getByLabel('Template').locator('option').allTextContents(), ['standard (swarm)']);
  await until('the stream and the list are recorded', async () => received.includes('event: cluster.created') && received.includes('blue-once'));
  assert.ok(!received.includes('green') && !received.includes(foreign), 'the other tenant’s data reached the browser');

  await visit(page, `/clusters/${foreign}`);
  await page.getByText('No such cluster').waitFor();
  await visit(page, '/overview');
  await page.getByText('No such page').waitFor();
  assert.deepEqual(await page.getByRole('navigation').getByRole('link').allTextContents(), ['Clusters', 'Templates', 'Quotas']);

  await button(page, 'Log out').click();
  await logIn(page, 'green-token');
  await page.getByRole('link', { name: 'green-secret' }).waitFor();
  assert.deepEqual(await listedNames(page), ['green-secret']);
});

test('a reader is offered no action, and can use the keyboard alone', async (t) => {
  const page = await loggedIn(t, 'reader-token');
  await page.keyboard.press('/');
  await page.keyboard.type('blue-o');
  await until('the list is filtered', async () => (await listedNames(page)).join() === 'blue-once');
  assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
  // Past the status filter and the two sortable headings.
  for (let stop = 0; stop < 4; stop += 1) await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await statusIs(page, 'Create complete');
  assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
});

test('markup in names stays text', async (t) => {
  const page = await loggedIn(t, 'markup-token');
  const template = await group.createTemplate('markup-token', { name: `template ${MARKUP}`, flavor_id: `flavor ${MARKUP}` });
  /** @param {string[]} prefixes */
  async function expectText(...prefixes) {
    for (const prefix of prefixes) await page.getByText(prefix + MARKUP).first().waitFor({ state: 'attached' });
    assert.equal(await page.locator('img:not(.brand img)').count(), 0);
    assert.equal(await page.evaluate(() => 'injected' in window), false);
  }
  await button(page, 'Create cluster').click();
  await page.getByLabel('Template').selectOption(template);
  await page.getByText('Known labels').click();
  await page.getByText(/service range.*default 10\.254\.0\.0\/16/).waitFor();
  await page.getByLabel('Labels').fill(`note=${MARKUP}`);
  await expectText('template ', 'project ', 'user ');
  await submit(page, { Name: 'marked' });
  await statusIs(page, 'Create complete');
  await expectText('template ', 'note=', 'flavor ');

  await button(page, 'Log out').click();
  await logIn(page, 'operator-token');
  await visit(page, '/clusters');
  await expectText('project ');
  await visit(page, `/clusters?name=${encodeURIComponent(MARKUP)}`);
  await page.getByText('No cluster matches').waitFor();
  await expectText();
});

test('the theme follows the system until it is switched', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  await page.emulateMedia({ colorScheme: 'dark' });
  assert.notEqual(await background(), light);
  await button(page, 'Switch between light and dark').click();
  await page.reload();
  assert.equal(await background(), light);
});

test('the overview shows a condition with its remedy', async (t) => {
  const page = await loggedIn(t, 'operator-token');
  await page.getByText(/^Warning: no member takes scheduled backups\. Remedy: set backup\.directory/).waitFor();
});

test('clusters move on the ownership map when a member is killed', async (t) => {
  for (let number = 0; number < 12; number += 1) await group.createCluster('green-token', `green-${number}`, 'standard');
  const page = await loggedIn(t, 'operator-token');
  const total = (await group.call('operator-token', 'GET', '/v1/stats')).clusters;
  /** @param {string} name */
  const cells = (name) => page.getByRole('group', { name }).getByRole('link');
  await region(page, 'Quorum').getByText('Can lose 1 voter').waitFor();
  await until('all are owned, some by member 3', async () => (await cells('member-').count()) === total && (await cells('member-3').count()) > 0);
  const lost = await cells('member-3').evaluateAll((links) => links.map((link) => link.getAttribute('href')));

  await group.request({ kill: 3 });
  await region(page, 'Quorum').getByText('Cannot lose a voter').waitFor();
  await region(page, 'Members').getByRole('row', { name: 'member-3' }).getByText('Down').waitFor();
  await until('the clusters have moved', async () => (await cells('member-3').count()) === 0 && (await cells('member-').count()) === total);
  for (const href of lost) assert.match((await page.locator(`.cell[href="${href}"]`).getAttribute('title')) ?? '', /just moved/);
  await region(page, 'Recent moves').getByText('member-3 →').first().waitFor();
  await until('the map agrees with the API', async () => {
    const { members } = await group.call('operator-token', 'GET', '/v1/jeroboam/ownership');
    return (await cells('member-1').count()) === members[0].clusters && (await cells('member-2').count()) === members[1].clusters;
  });
});

test('a lost quorum and a lost member are shown, and the pages recover', async (t) => {
  const page = await loggedIn(t, 'operator-token');
  await Promise.all([2, 3].map((number) => group.request({ kill: number })));
  await region(page, 'Quorum').getByText('No quorum').waitFor();
  await page.getByText('2 members down: member-2, member-3').waitFor();
  await region(page, 'Problems').getByText('Not fully checked').waitFor();
  await visit(page, '/clusters');
  await page.getByRole('alert').getByText('This member has no quorum').waitFor();
  await page.getByRole('link', { name: 'blue-once' }).waitFor();

  await group.request({ kill: 1 });
  await connectionIs(page, 'Disconnected');
  await page.getByRole('alert').getByText('Showing the state of').waitFor();
  await visit(page, '/overview');
  await page.getByText('The API is unreachable').waitFor();

  await group.request('start');
  await connectionIs(page, 'Live');
  await region(page, 'Quorum').getByText('Can lose 1 voter').waitFor();
});
