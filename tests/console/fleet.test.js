// 200 Kubernetes clusters on a mock Heat, each with an API of its own, on a desktop and on a phone. With `JEROBOAM_SCREENSHOTS=DIRECTORY`, the
// suite saves each page in both themes.

import assert from 'node:assert/strict';
import { mkdtempSync, renameSync, rmSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import {
  assertLayout, assertWholeWords, button, confirm, launchBrowser, listedNames, logIn, openConsole, openTab, region, statusIs, visit,
} from './browser.js';
import { Group, PATIENCE_MS, until } from './members.js';

/** @import { Page } from 'playwright-core' */

/** The number of further clusters of each version. */
const FLEET = { 'v1.35.2': 96, 'v1.34.3': 71, 'v1.33.7': 31 };
const TEAMS = ['analytics', 'billing', 'checkout', 'identity', 'research', 'search', 'support'];
const browser = await launchBrowser();
const group = new Group();
const scratch = mkdtempSync(join(tmpdir(), 'jeroboam-backups-'));

/**
 * @param {string} name the Deployment's
 * @param {string} nodeName
 * @param {object} container its status
 */
function pod(name, nodeName, cpu = '500m', memory = '1Gi', container = {}) {
  const ownerReferences = [{ kind: 'ReplicaSet', name: `${name}-7c9f`, controller: true }];
  return {
    kind: 'Pod',
    metadata: { name: `${name}-7c9f-${nodeName.slice(-5)}`, namespace: 'shop', labels: { 'pod-template-hash': '7c9f' }, ownerReferences },
    spec: { nodeName, containers: [{ resources: { requests: { cpu, memory } } }] },
    status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }], containerStatuses: [{ name, ...container }] },
  };
}

async function settle() {
  const isIdle = async () => (await group.call('operator-token', 'GET', '/v1/jeroboam/operations?limit=1')).operations.length === 0;
  await until('all operations have ended', isIdle, 3 * PATIENCE_MS);
}

/** The two clusters that need attention are the oldest, and so on the last page of the list. */
async function createFleet() {
  for (const version of Object.keys(FLEET)) {
    const name = `kubernetes-${version}`;
    const labels = { kube_tag: version, etcd_volume_size: '1' };
    await group.createTemplate('operator-token', { name, coe: 'kubernetes', image_id: name, flavor_id: 'm1.medium', public: true, labels });
  }
  await group.call('blue-token', 'POST', '/v1/clusters', { name: 'storefront', cluster_template_id: 'kubernetes-v1.34.3', node_count: 3 });
  await group.createCluster('blue-token', 'warehouse', 'kubernetes-v1.35.2');
  const versions = Object.entries(FLEET).flatMap(([version, clusters]) => Array.from({ length: clusters }, () => version));
  const waiting = versions.entries();
  await Promise.all(Array.from({ length: 8 }, async () => {
    for (const [number] of waiting) {
      // The factor shuffles the versions.
      await group.createCluster('blue-token', `${TEAMS[number % TEAMS.length]}-${number}`, `kubernetes-${versions[number * 37 % versions.length]}`);
    }
  }));
  await settle();
  for (const cluster of ['storefront', 'warehouse']) {
    const image = cluster === 'warehouse' ? { image_id: 'kubernetes-v1.34.3' } : {};
    await group.call('blue-token', 'POST', `/v1/clusters/${cluster}/nodegroups`, { name: 'batch', node_count: 2, ...image });
  }
  await settle();
  for (const [version, successor] of [['v1.33.7', 'v1.34.3'], ['v1.34.3', 'v1.35.2']]) {
    await group.call('operator-token', 'PUT', `/v1/jeroboam/catalog/kubernetes-${version}`, { state: 'deprecated', successor: `kubernetes-${successor}` });
  }
}

/** Stores pods as kubectl and the controllers would, without Jeroboam's API. */
async function runPods() {
  const { api_address } = await group.call('blue-token', 'GET', '/v1/clusters/storefront');
  const waiting = { reason: 'ImagePullBackOff', message: 'Back-off pulling image "shop/payments:2.4"' };
  const objects = [
    ...['minion-000000', 'minion-000001', 'minion-000002'].map((node) => pod('web', node, '1', '1536Mi')),
    pod('payments', 'minion-000001', '900m', '512Mi', { state: { waiting } }),
  ];
  await group.request({ put: { api: api_address, objects } });
}

before(async () => {
  await group.mock;
  await group.request('serve-stacks');
  const directory = join(scratch, 'backups');
  await group.start(1, {
    'backup.directory': directory,
    'backup.interval': '1s',
    'conditions.interval': '1s',
    'conductor.poll_max': '20s',
    'conductor.workload_interval': '30s',
  });
  await until('a backup exists', async () => (await group.call('operator-token', 'GET', '/v1/jeroboam/status')).newest_backup_s !== null);
  // A file in the directory's place stops the backups, also for root.
  await until('the directory is replaced', async () => {
    renameSync(directory, join(scratch, `earlier-${readdirSync(scratch).length}`));
    try {
      writeFileSync(directory, '');
      return true;
    } catch {
      return false;
    }
  });
  await createFleet();
  await runPods();
});
after(async () => {
  await Promise.all([browser.close(), group.stop()]);
  rmSync(scratch, { recursive: true });
});

/**
 * Checks the page's layout, and saves it on request.
 * @param {Page} page
 * @param {string} name
 */
async function inspect(page, name) {
  await page.locator('main [aria-busy="true"]').first().waitFor({ state: 'detached' });
  const directory = process.env.JEROBOAM_SCREENSHOTS;
  /** @type {('dark' | 'light')[]} */
  const schemes = directory ? ['dark', 'light'] : [];
  for (const colorScheme of schemes) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${directory}/${name}-${page.viewportSize()?.width}-${colorScheme}.png`, fullPage: name !== 'list' });
  }
  await assertLayout(page);
  await assertWholeWords(page);
}

/**
 * @param {import('node:test').TestContext} t
 * @param {string} token
 */
async function loggedIn(t, token, width = 1280) {
  const page = await openConsole(t, browser, group.member(1).url, width);
  await logIn(page, token);
  return page;
}

for (const width of [1280, 375]) {
  test(`a tenant finds a failing workload with one click, and a group that is behind with two, at ${width} px`, async (t) => {
    const page = await loggedIn(t, 'blue-token', width);
    const problem = region(page, 'Problems').getByRole('listitem').filter({ hasText: '1 workload fails: Deployment shop/payments' });
    await problem.waitFor();
    await page.getByRole('link', { name: 'Upgrade available: 103' }).waitFor();
    await inspect(page, 'list');
    await problem.getByRole('link', { name: 'storefront' }).click();
    await region(page, 'Failing workloads').getByText(/^ImagePullBackOff.*payments:2.4/).waitFor();
    assert.equal(await page.locator('.title .good').count(), 0);
    await inspect(page, 'workloads');

    await openTab(page, 'Summary');
    await region(page, 'CPU requested').getByText('3.9 of 10 CPU').waitFor();
    await region(page, 'Version').getByText('kubernetes-v1.35.2').waitFor();
    await region(page, 'Node groups').getByRole('row', { name: /default-worker.*v1.34.3.*3.9 of 6 CPU.*5 of 12 GiB/ }).waitFor();
    await inspect(page, 'cluster');
    await openTab(page, 'Nodes');
    await region(page, 'Nodes').getByRole('row', { name: /minion-000001.*1.9 of 2 CPU/ }).waitFor();
    await inspect(page, 'nodes');
    await openTab(page, 'Activity');
    await region(page, 'Operations').getByText('Cluster create').click();
    await region(page, 'Operations').getByText('operation.ended').last().waitFor();
    await inspect(page, 'activity');

    await visit(page, '/clusters?finding=workloads-failing');
    await page.getByRole('row', { name: /storefront.*v1.34.3.*kubernetes-v1.35.2.*Workloads failing/ }).waitFor();
    assert.equal(await page.locator('tbody .good').count(), 0);

    await visit(page, '/clusters');
    await page.getByRole('link', { name: 'Group behind: 1' }).click();
    await page.getByRole('row', { name: /warehouse.*v1.35.2.*batch runs v1.34.3/ }).getByRole('link').click();
    await region(page, 'Node groups').getByRole('row', { name: /batch.*v1.34.3.*Behind/ }).waitFor();
    await inspect(page, 'behind');
  });

  test(`an operator sees a stale backup at once, and finds both clusters with two clicks, at ${width} px`, async (t) => {
    const page = await loggedIn(t, 'operator-token', width);
    await region(page, 'Last backup').getByText('Stale').waitFor();
    await region(page, 'Problems').getByText('Deployment shop/payments').waitFor();
    await inspect(page, 'overview');
    await page.getByRole('link', { name: 'Fleet' }).click();
    await region(page, 'Versions').getByRole('img', { name: '1 with failing workloads, 71 healthy' }).waitFor();
    await region(page, 'Upgrades').getByText('72 clusters on the earlier template').waitFor();
    await inspect(page, 'fleet');
    await region(page, 'Group behind').getByRole('link', { name: '1' }).click();
    await page.getByRole('row', { name: /warehouse.*batch runs v1.34.3/ }).waitFor();
    await inspect(page, 'filtered');
    await page.goBack();
    await region(page, 'Versions').getByRole('link', { name: 'v1.33.7' }).click();
    await until('the list has that version’s clusters', async () => (await listedNames(page)).length === FLEET['v1.33.7']);
  });
}

test('long names wrap between their words, and no table is cut, at any width', async (t) => {
  const page = await loggedIn(t, 'green-token');
  const name = 'customer_analytics_production_frankfurt_eu_central_1.blue-green-canary';
  const uuid = await group.createCluster('green-token', name, 'kubernetes-v1.34.3');
  await settle();
  await group.call('green-token', 'POST', `/v1/clusters/${uuid}/nodegroups`, { name: 'memory_optimized_workers_for_the_night', node_count: 1 });
  await settle();
  for (const width of [320, 768, 1024, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    // A page reads its data again before it takes the layout of a new width.
    await until('the page fits the new width', () => assertLayout(page).then(() => true, () => false));
    await visit(page, '/clusters');
    await page.getByRole('table').getByRole('link', { name }).waitFor();
    await inspect(page, 'long-list');
    await page.getByRole('table').getByRole('link', { name }).click();
    await region(page, 'CPU requested').waitFor();
    await inspect(page, 'long-cluster');
  }
  await openTab(page, 'Nodes');
  await button(page, 'Delete').click();
  await page.goBack();
  await page.getByRole('dialog').waitFor({ state: 'detached' });

  await page.route(`**/v1/clusters/${uuid}`, async (route) => {
    const silent = { code: 'api-unavailable', warning: false, cause: 'the API does not work', remedy: 'check the masters' };
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), health_status: 'UNKNOWN', findings: [silent] } });
  });
  await page.reload();
  await region(page, 'Nodes ready').getByText('? of 3').waitFor();
  assert.equal(await page.locator('main .good').count(), 0, 'without an API, nothing is known to be well');
  await page.unrouteAll({ behavior: 'wait' });
  await group.call('green-token', 'DELETE', `/v1/clusters/${uuid}`);
  await settle();
});

test('only its project and operators look into a cluster', async () => {
  const { uuid } = await group.call('blue-token', 'GET', '/v1/clusters/storefront');
  assert.equal((await group.call('reader-token', 'GET', `/console/clusters/${uuid}/inspection`)).failing_count, 1);
  await assert.rejects(group.call('green-token', 'GET', `/console/clusters/${uuid}/inspection`), /404/);
  assert.deepEqual(await group.call('green-token', 'GET', `/console/clusters?ids=${uuid}`), { clusters: [] });
  const { total, successions } = await group.call('green-token', 'GET', '/console/fleet');
  assert.deepEqual([total, successions], [0, []]);
});

test('a fleet upgrade is started, shows why clusters wait, and is stopped', async (t) => {
  const page = await loggedIn(t, 'operator-token');
  await visit(page, '/fleet');
  await button(page, 'Start kubernetes-v1.33.7').click();
  await confirm(page, 'Start');
  await region(page, 'Upgrades').getByText('31 waiting: each cannot be upgraded to the successor by its driver').waitFor();
  await button(page, 'Stop kubernetes-v1.33.7').click();
  await confirm(page, 'Stop');
  await region(page, 'Upgrades').getByText('Stopped').waitFor();
});

test('the buttons of the remedies end their findings', async (t) => {
  const page = await loggedIn(t, 'blue-token');
  const { uuid, api_address } = await group.call('blue-token', 'GET', '/v1/clusters/warehouse');
  const findings = region(page, 'Findings');
  /** @type {(remedy: string, action: string, planned: string) => Promise<void>} */
  const follow = async (remedy, action, planned) => {
    await findings.getByRole('button', { name: remedy }).click();
    await confirm(page, action);
    await page.getByRole('status', { name: 'Plan' }).getByText(planned).waitFor();
    await confirm(page, action);
    await findings.waitFor({ state: 'detached' });
    await statusIs(page, 'Update complete');
  };
  await visit(page, `/clusters/${uuid}`);
  await follow('Upgrade a group', 'Upgrade', 'minion-');
  await region(page, 'Node groups').getByRole('row', { name: /batch.*v1.35.2/ }).waitFor();

  const down = { kind: 'Node', metadata: { name: 'minion-000000' }, status: { conditions: [{ type: 'Ready', status: 'Unknown' }] } };
  await group.request({ put: { api: api_address, objects: [down] } });
  await follow('Replace a node', 'Replace', 'minion-000000');
});
