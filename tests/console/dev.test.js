// A new user's way from an empty development server to a container on the real Docker Engine, on a desktop and on a phone.

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, test } from 'node:test';
import { assertLayout, assertOnFirstScreen, button, confirm, launchBrowser, logIn, openConsole, openTab, region, showAllEvents, statusIs, submit, visit } from './browser.js';
import { MARKUP, PATIENCE_MS, setting } from './members.js';

/** @import { Page } from 'playwright-core' */

const browser = await launchBrowser();
after(() => browser.close());

async function freeAddresses() {
  const servers = [createServer(), createServer()];
  await Promise.all(servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

/**
 * @param {import('node:test').TestContext} t
 * @returns {Promise<{api: string, token: string}>}
 */
async function startServer(t) {
  const [program, home] = [join(setting('JEROBOAM_BIN_DIR'), 'jeroboam'), mkdtempSync(join(tmpdir(), 'jeroboam-console-'))];
  const [[api, peer], env] = [await freeAddresses(), { HOME: home, TMPDIR: home }];
  const flags = ['--dev', '--json', '--log=error', `--listen=${api}`, `--peer-listen=${peer}`];
  const server = spawn(program, ['server', ...flags], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(server, 'exit');
  t.after(async () => {
    // After a failure, the cluster's network and containers would outlive the server.
    spawnSync(program, ['cluster', 'delete', 'web', '--wait', '--timeout=1m'], { env });
    server.kill();
    await exited;
    rmSync(home, { recursive: true, force: true });
  });
  const [line] = await once(createInterface(server.stdout), 'line', { signal: AbortSignal.timeout(PATIENCE_MS) });
  return JSON.parse(line);
}

/**
 * @param {import('playwright-core').Locator} output
 * @param {string} text
 */
function colorOf(output, text) {
  return output.getByText(text, { exact: true }).last().evaluate((span) => getComputedStyle(span).color);
}

/**
 * Types into the container's shell, with the keyboard alone.
 * @param {Page} page
 */
async function useTerminal(page) {
  const screen = page.getByRole('group', { name: 'Terminal output' });
  /** @type {(line: string, expected: string | RegExp) => Promise<void>} */
  const run = async (line, expected) => {
    await page.keyboard.type(`${line}\n`);
    await screen.filter({ hasText: expected }).waitFor();
  };
  await button(page, 'Open terminal').press('Enter');
  await screen.getByText('~ #').waitFor();
  await page.keyboard.type('echo $((6 * 7))x');
  await page.keyboard.press('Backspace');
  await run('é', '42é');
  await run('clear; echo "$TEXT" | tr -d " "', '<img');
  assert.doesNotMatch(await screen.innerText(), /42é/);
  await run(String.raw`printf '\033[38;5;196m%s\033[38;2;1;2;3m%s\033[m\n' red rgb`, 'redrgb');
  assert.deepEqual([await colorOf(screen, 'red'), await colorOf(screen, 'rgb')], ['rgb(255, 0, 0)', 'rgb(1, 2, 3)']);
  await run('stty size', (page.viewportSize()?.width ?? 0) < 500 ? /24 [34]\d\b/ : /24 1\d\d\b/);
  // One process prints and waits, because a signal between two commands can miss the second.
  await run(`awk 'BEGIN { print "waiting", 1 + 1; getline }'`, 'waiting 2');
  await page.keyboard.press('Control+c');
  await screen.filter({ hasText: /\^C\s*~ #/ }).waitFor();
  await run('vi /tmp/file', '- /tmp/file');
  await page.keyboard.type('ifrom vi');
  await screen.filter({ hasText: 'from vi' }).waitFor();
  await page.keyboard.press('Escape');
  await screen.filter({ hasText: '- /tmp/file [Modified]' }).waitFor();
  await run(':wq', '~ #');
  await run('tr a-z A-Z </tmp/file', 'FROM VI');
  await run('seq 100000', /99999\s100000/);
  await assertLayout(page);
  await page.keyboard.press('Shift+Tab');
  assert.equal(await page.locator('textarea:focus').count(), 0);
  await screen.click();
  await page.keyboard.type('exit 3\n');
  await page.getByText('The shell has ended with exit status 3.').waitFor();
}

for (const width of [1280, 375]) {
  test(`a template, a cluster and a container with its logs, a terminal and commands, at ${width} px`, async (t) => {
    const { api, token } = await startServer(t);
    const page = await openConsole(t, browser, api, width);
    /** @param {string} name */
    const follow = (name) => page.getByRole('link', { name, exact: true }).click();
    await logIn(page, token);
    await follow('Templates');
    for (const name of ['local-docker', 'local-kubernetes']) {
      await button(page, `Delete ${name}`).click();
      await confirm(page, 'Delete');
    }
    await page.getByText('No templates yet').waitFor();

    await follow('Clusters');
    await button(page, 'Create cluster').click();
    await follow('Create a template');
    await button(page, 'Create template').click();
    await page.getByLabel('Engine and driver').selectOption({ label: 'swarm (local)' });
    await assertLayout(page);
    await submit(page, { Labels: 'lines="a\\nb"', 'Volume size (GB)': '20', Name: 'first', Image: 'none' });
    await button(page, 'Edit first').click();
    assert.equal(await page.getByLabel('Labels').inputValue(), 'lines="a\\nb"');
    assert.equal(await page.getByLabel('Volume size').inputValue(), '20');
    await submit(page, { 'Volume size (GB)': '30', Name: MARKUP });
    await button(page, `Edit ${MARKUP}`).waitFor();
    await assertLayout(page);

    await follow('Clusters');
    await button(page, 'Create cluster').click();
    await page.getByLabel('Template').selectOption({ label: `${MARKUP} (swarm)` });
    await submit(page, { Name: 'web' });
    await statusIs(page, 'Create complete');
    // A Docker Engine has one node, whatever is requested.
    assert.deepEqual(await page.getByRole('main').getByRole('button').allTextContents(), ['Protect', 'Delete', 'Run container']);
    await button(page, 'Run container').click();
    await submit(page, { Volumes: 'data', Name: 'hello', Image: setting('BUSYBOX') });
    await page.getByRole('dialog').getByText('The volume “data” must have a form').waitFor();
    await page.getByLabel('Volumes').fill('/data,size=1\nshared:/conf:ro');
    await submit(page, { Environment: `TEXT=${MARKUP}`, Name: 'hello', Image: setting('BUSYBOX'), Ports: '80', Command: 'sh -c \'trap exit TERM; echo "$TEXT"; httpd -h /etc; sleep 600 & wait\'' });
    await statusIs(page, 'Running');
    await region(page, 'Logs').getByText(MARKUP).waitFor();
    const details = region(page, 'Details');
    const address = await details.getByRole('link', { name: /^127/ }).getAttribute('href');
    assert.match(await (await fetch(`${address}/passwd`)).text(), /^root:/);
    for (const volume of ['/data,size=1', 'shared:/conf:ro']) await details.getByText(volume).waitFor();
    assert.equal(await details.getByText(MARKUP).isVisible(), false);
    await details.getByText('TEXT=').click();
    await details.getByText(MARKUP).waitFor();
    await useTerminal(page);
    await submit(page, { Command: 'sh -c \'echo "ran $TEXT"; exit 3\'' });
    await page.getByRole('log').getByText(`ran ${MARKUP}\n[exit status 3]`).waitFor();
    await assertLayout(page);
    await button(page, 'Stop').click();
    await statusIs(page, 'Stopped');
    assert.deepEqual(await page.getByRole('main').getByRole('button').allInnerTexts(), ['Start', 'Edit', 'Delete', 'Download']);

    await follow('Cluster web');
    await region(page, 'Containers').getByText('Stopped').waitFor();
    await showAllEvents(page);
    await region(page, 'Events').getByRole('row', { name: /operation.ended.* hello/ }).first().waitFor();
    await region(page, 'Events').getByRole('row', { name: /cluster.warning Warning/ }).first().waitFor();
    await assertLayout(page);
    await follow('Quotas');
    assert.equal(await page.getByRole('row', { name: 'Clusters' }).locator('[data-label="Used"]').textContent(), '1');
    await follow('Templates');
    await button(page, `Edit ${MARKUP}`).waitFor();
    assert.equal(await button(page, `Delete ${MARKUP}`).count(), 0, 'a cluster uses it');

    await follow('Clusters');
    await page.getByRole('link', { name: 'web' }).waitFor();
    await assertLayout(page);
    await follow('web');
    await follow('hello');
    await button(page, 'Delete').click();
    await page.getByRole('dialog').getByText('the data in its volume /data, its file system').waitFor();
    await confirm(page, 'Delete');
    await region(page, 'Containers').getByText('No containers').waitFor();
    await openTab(page, 'Activity');
    await region(page, 'Operations').locator('summary', { hasText: 'Container stop' }).getByText('hello').waitFor();
    await button(page, 'Delete').click();
    await submit(page, { 'Type the cluster’s name to confirm': 'web' });
    await page.getByText('No such cluster').waitFor();
  });

  test(`a failed check and a crash loop lead the first page, and logs are searched and saved, at ${width} px`, async (t) => {
    const { api, token } = await startServer(t);
    const page = await openConsole(t, browser, api, width);
    const [problems, logs] = [region(page, 'Problems'), region(page, 'Logs')];
    await logIn(page, token);
    await problems.getByText('None reported').waitFor();
    await visit(page, '/clusters');
    await button(page, 'Create cluster').click();
    await page.getByLabel('Template').selectOption({ label: 'local-docker (swarm)' });
    await submit(page, { Name: 'web' });
    await button(page, 'Run container').click();
    const Command = String.raw`sh -c 'trap exit TERM; printf "\033[32mINFO\033[0m up\n\033[2J\033[Hid "; cat /proc/sys/kernel/random/uuid; sleep 600 & wait'`;
    await submit(page, { Name: 'sick', Image: setting('BUSYBOX'), Replicas: '2', 'Health check': String.raw`sh -c 'printf "no \033[31mdatabase"; exit 1'`, Command });

    await logs.getByText(/^INFO up\sid \S+$/).waitFor();
    assert.equal(await colorOf(logs, 'INFO'), 'rgb(20, 108, 67)');
    await logs.getByLabel('Search').fill('ID ');
    await logs.getByText('1 of the last 2 lines').waitFor();
    const first = await logs.locator('pre').innerText();
    await logs.getByLabel('Replica').selectOption('2');
    const second = await logs.getByText(/^id \S+$/).innerText();
    assert.notEqual(second, first);
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
    assert.deepEqual([download.suggestedFilename(), readFileSync(await download.path(), 'utf8')], ['sick-2.log', `\x1b[32mINFO\x1b[0m up\n\x1b[2J\x1b[H${second}\n`]);
    await assertLayout(page);
    await logs.getByLabel('Times').check();
    await logs.getByText(/^\d{4}-\d\d-\d\dT\S+ id /).waitFor();

    await visit(page, '/overview');
    await assertOnFirstScreen(problems.getByRole('listitem').filter({ hasText: /sick.*in web.*no database.*What to do/s }));
    await assertLayout(page);
    await problems.getByRole('link', { name: 'sick' }).click();
    await page.getByRole('alert').getByText('no database').waitFor();
    await page.getByRole('link', { name: 'Cluster web' }).click();
    await region(page, 'Containers').getByRole('row', { name: 'no database' }).locator('.badge.warn', { hasText: 'Unhealthy' }).waitFor();
    await page.locator('.title').getByText('1 container failing').waitFor();
    assert.equal(await page.locator('.title .good').count(), 0);
    for (const word of await region(page, 'Containers').locator('.name, .image').all()) {
      const height = (await word.boundingBox())?.height ?? 0;
      assert.ok(height > 0 && height < 30, 'a name takes one line');
    }
    await assertLayout(page);
    await openTab(page, 'Activity');
    await region(page, 'Events').getByRole('row', { name: /container.observed Warning.* sick .*no database/ }).first().waitFor();
    await assertLayout(page);
    await visit(page, '/clusters');
    await page.getByRole('row', { name: /web.*1 container failing/ }).waitFor();
    assert.equal(await page.locator('tbody .good').count(), 0);
    await page.getByRole('table').getByRole('link', { name: 'web' }).click();

    await button(page, 'Run container').click();
    await page.getByRole('dialog').getByLabel('Restart').selectOption('always');
    await submit(page, { Name: 'loop', Image: setting('BUSYBOX'), Command: 'false' });
    await statusIs(page, 'Restarting');
    await visit(page, '/overview');
    await problems.getByRole('listitem').filter({ hasText: /loop.*Restarting.*\d+ restarts/s }).waitFor();
    await assertLayout(page);

    await problems.getByRole('link', { name: 'loop' }).click();
    const body = JSON.stringify([{ op: 'add', path: '/cpus', value: '1024' }]);
    await fetch(`${api}/v1/containers/loop`, { method: 'PATCH', headers: { 'X-Auth-Token': token, 'Content-Type': 'application/json' }, body });
    await button(page, 'Roll back').click();
    await page.getByRole('dialog').getByRole('button', { name: 'Roll back' }).click();
    await page.getByRole('alert').getByText(/\d+ restarts/).waitFor();

    await button(page, 'Edit').click();
    await page.getByRole('dialog').getByLabel('Command').fill('sh -c "trap exit TERM; sleep 600 & wait"');
    await submit(page, { Memory: '64m' });
    await region(page, 'Details').getByText('64m').waitFor();
    await statusIs(page, 'Running');
  });
}
