// One member in front of the test kit's cloud and Kubernetes API, on a desktop and on a phone. No response to the browser is mocked.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { assertLayout, assertOnFirstScreen, button, connectionIs, launchBrowser, openConsole, openTab, region, statusIs, storedToken, submit, visit } from './browser.js';
import { Group, MARKUP, until } from './members.js';

/** @import { Page } from 'playwright-core' */

const browser = await launchBrowser();
const group = new Group();
let password = '';
before(async () => {
  const { identity } = await group.mock;
  const cloud = {
    images: [{ name: 'atomic', os_distro: 'fedora-atomic' }, { name: MARKUP, os_distro: 'ubuntu' }, { name: 'no-distro' }],
    flavors: [{ name: 'large', vcpus: 8, ram: 16384, disk: 80 }, { name: 'small', vcpus: 2, ram: 4096, disk: 20 }],
    networks: [{ name: 'public', 'router:external': true }, { name: 'inner', 'router:external': false }],
    subnets: [{ name: 'range', cidr: '10.5.0.0/24' }],
    keypairs: ['demo', 'other'].map((user) => ({ name: `${user}-key`, user_id: user, public_key: 'ssh-ed25519 AAAA test' })),
  };
  ({ password } = await group.request({ cloud }));
  await group.start(1, {
    'api.tokens': '',
    'keystone.auth_url': identity,
    'keystone.username': 'admin',
    'keystone.password': password,
    'keystone.project_name': 'admin',
    'conductor.poll_min': '1s',
    'conductor.poll_max': '2s',
  });
});
after(() => Promise.all([browser.close(), group.stop()]));

/**
 * @param {import('node:test').TestContext} t
 * @param {number} width
 * @param {string} user
 */
async function loggedIn(t, width, user) {
  const page = await openConsole(t, browser, group.member(1).url, width);
  await submit(page, { 'User name': user, Password: password, Project: user });
  await connectionIs(page, 'Live');
  const token = await storedToken(page);
  t.after(async () => {
    const list = async () => (await group.call(token, 'GET', '/v1/clusters')).clusters;
    for (const { uuid } of await list()) await group.call(token, 'DELETE', `/v1/clusters/${uuid}`);
    await until('the clusters are gone', async () => (await list()).length === 0);
  });
  return { page, token };
}

/**
 * @param {Page} page
 * @param {Record<string, string[]>} expected by the field's label
 */
async function assertSuggestions(page, expected) {
  for (const [label, values] of Object.entries(expected)) {
    const options = page.locator(`#${await page.getByLabel(label, { exact: true }).getAttribute('list')} option`);
    await options.first().waitFor({ state: 'attached' });
    assert.deepEqual(await options.evaluateAll((all) => all.map((option) => option.getAttribute('value'))), values, label);
  }
}

/**
 * Reports an object's status to the Kubernetes API, as a kubelet or a controller does.
 * @param {string} collection
 * @param {string} name
 * @param {unknown} status
 */
async function report(collection, name, status) {
  const api = `${(await group.mock).kubernetes}/api/v1`;
  /** @type {{items: {metadata: {name: string, namespace?: string}}[]}} */
  const { items } = await (await fetch(`${api}/${collection}`)).json();
  const namespace = items.find((item) => item.metadata.name === name)?.metadata.namespace;
  const options = { method: 'PATCH', headers: { 'Content-Type': 'application/merge-patch+json' }, body: JSON.stringify({ status }) };
  const response = await fetch(`${api}${namespace ? `/namespaces/${namespace}` : ''}/${collection}/${name}`, options);
  assert.ok(response.ok, await response.text());
}

for (const [user, width] of Object.entries({ demo: 1280, other: 375 })) {
  test(`a failed node and a pod's crash loop lead the first page, at ${width} px`, async (t) => {
    const { page, token } = await loggedIn(t, width, user);
    const problems = region(page, 'Problems');
    const template = await group.createTemplate(token, { name: 'lab', coe: 'kubernetes', driver: 'attach', image_id: 'atomic', keypair_id: null });
    const cluster_uuid = await group.createCluster(token, 'shop', template);
    await page.getByRole('row', { name: /shop.*v1.20.2.*Healthy.*Create complete/ }).waitFor();
    const pod = { metadata: { labels: { app: 'web' } }, spec: { containers: [{ name: 'web', image: 'nginx' }] } };
    const specs = { pods: pod.spec, services: { selector: { app: 'web' }, ports: [{ port: 80 }] }, rcs: { replicas: 3, template: pod } };
    for (const [collection, spec] of Object.entries(specs)) {
      await group.call(token, 'POST', `/v1/${collection}`, { cluster_uuid, manifest: JSON.stringify({ metadata: { name: 'web' }, spec }) });
    }
    await problems.getByText('None reported').waitFor();

    await report('nodes', 'machine-2', { conditions: [{ type: 'Ready', status: 'Unknown' }] });
    await report('pods', 'web', { containerStatuses: [{ state: { waiting: { reason: 'CrashLoopBackOff', message: MARKUP } } }] });
    await problems.getByText('2 problems').waitFor();
    for (const hasText of [/shop.*Unhealthy.*1 node not ready: machine-2.*Reboot or replace/s, /Pod.*web.*in shop.*CrashLoopBackOff.*What to do/s]) {
      await assertOnFirstScreen(problems.getByRole('listitem').filter({ hasText }));
    }
    await assertLayout(page);

    await problems.getByRole('link', { name: 'shop' }).click();
    await assertOnFirstScreen(page.getByRole('alert').filter({ hasText: '1 node not ready: machine-2' }));
    await openTab(page, 'Nodes');
    await region(page, 'Nodes').getByRole('row', { name: /machine-2.*Not ready/ }).waitFor();
    await region(page, 'Nodes').getByText('1 of 2 ready').waitFor();
    await openTab(page, 'Activity');
    await region(page, 'Events').getByRole('row', { name: /cluster.observed Warning.*machine-2/ }).first().waitFor();
    await openTab(page, 'Workloads');
    for (const name of [/Pod.*Needs attention.*CrashLoopBackOff.*nginx/, /Service.*port 80/, /Replication controller.*3 replicas/]) {
      await region(page, 'Workloads').getByRole('row', { name }).waitFor();
    }
    await assertLayout(page);

    await visit(page, '/clusters');
    await report('nodes', 'machine-2', { conditions: [{ type: 'Ready', status: 'True' }] });
    await report('pods', 'web', { containerStatuses: [] });
    await problems.getByText('None reported').waitFor();
  });

  test(`forms offer the cloud's resources and the declared labels, at ${width} px`, async (t) => {
    const { page, token } = await loggedIn(t, width, user);
    const [flavors, images] = [['small', 'large'], [MARKUP, 'atomic']];
    const common = { 'Worker flavor': flavors, 'Master flavor': flavors, 'Key pair': [`${user}-key`], 'Existing network': ['inner', 'public'], 'Its subnet': ['range'] };
    await visit(page, '/templates');
    await group.request('fail-glance');
    await button(page, 'Create template').click();
    await page.getByText(/No suggestions: the images could not be listed.*no database/).waitFor();
    await assertSuggestions(page, { ...common, 'External network': ['public'] });
    await page.getByLabel('Engine and driver').selectOption({ label: 'swarm (heat)' });
    await page.getByLabel('Labels').fill('auto_healing_enabeld=1');
    await page.getByText('Known labels').click();
    await submit(page, { Search: 'add-on metrics' });
    await page.getByText('Installs the add-on metrics-server').waitFor();
    for (let press = 0; press < 2; press += 1) await button(page, 'Set metrics_server_enabled').click();
    await assertLayout(page);
    await submit(page, { Name: 'cloud', Image: 'atomic', 'Worker flavor': 'small', 'Master flavor': 'small', 'External network': 'public' });
    await page.getByRole('alert').getByText('auto_healing_enabled').waitFor();
    await button(page, 'Edit cloud').click();
    assert.equal(await page.getByLabel('Labels').inputValue(), 'auto_healing_enabeld=1\nmetrics_server_enabled=true');
    await assertSuggestions(page, { Image: images });
    await assertLayout(page);

    await visit(page, '/clusters');
    await button(page, 'Create cluster').click();
    await assertSuggestions(page, common);
    await page.getByLabel('Template').selectOption({ label: 'cloud (swarm)' });
    await submit(page, { Name: 'web', Workers: '2', 'Worker flavor': 'large', 'Key pair': `${user}-key` });
    await statusIs(page, 'Create complete');
    await region(page, 'Node groups').getByRole('row', { name: /default-worker.*16 vCPU, 32 GB RAM/ }).waitFor();

    await button(page, 'Add node group').click();
    await assertSuggestions(page, { Flavor: flavors, Image: images });
    await page.getByText('Known labels').click();
    await button(page, 'Set boot_volume_size').click();
    await page.keyboard.type('30');
    assert.equal(await button(page, 'Set metrics_server_enabled').count(), 0);
    await assertLayout(page);
    await submit(page, { Name: 'pool', Flavor: 'small' });
    await region(page, 'Node groups').getByRole('row', { name: /pool.*Create complete/ }).waitFor();
    const { labels } = await group.call(token, 'GET', '/v1/clusters/web/nodegroups/pool');
    assert.deepEqual(labels, { boot_volume_size: '30', metrics_server_enabled: 'true', auto_healing_enabeld: '1' });
  });
}
