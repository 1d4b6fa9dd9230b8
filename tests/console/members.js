// Starts real members on loopback, with every driver pointed at the mock backends of `chaos backend`.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

/** @import { ChildProcess } from 'node:child_process' */
/** @typedef {{name: string, url: string, flags: string[], process?: ChildProcess}} Member */
/** @typedef {{docker: string, identity: string, application_credential_secret: string, kubernetes: string}} MockAddresses */

/** The limit of every wait. It is generous, because no test measures speed. */
export const PATIENCE_MS = 120_000;

/** Text that would run a script or add an element if a page treated it as markup. */
export const MARKUP = '<img src=x onerror="window.injected=1"><b>\'&amp;';

/** The static tokens: token, project, user and role. */
const USERS = [
  ['operator-token', 'ops', 'operator', 'admin'],
  ['blue-token', 'blue', 'blue-member', 'member'],
  ['reader-token', 'blue', 'blue-reader', 'reader'],
  ['green-token', 'green', 'green-member', 'member'],
  ['markup-token', `project ${MARKUP}`, `user ${MARKUP}`, 'member'],
];

/** @param {string} name */
export function setting(name) {
  return process.env[name] ?? assert.fail(`${name} is not set; run scripts/test-console.sh`);
}

/**
 * Polls until `check` returns a truthy value.
 * @param {string} what
 * @param {() => Promise<unknown>} check
 */
export async function until(what, check, limitMs = PATIENCE_MS) {
  const deadline = performance.now() + limitMs;
  while (!(await check())) {
    assert.ok(performance.now() < deadline, `timed out waiting until ${what}`);
    await sleep(250);
  }
}

async function freeAddress() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  await once(server.close(), 'close');
  return `127.0.0.1:${port}`;
}

export class Group {
  /** @type {Member[]} */
  members = [];
  #directory = mkdtempSync(join(tmpdir(), 'jeroboam-console-'));
  #jeroboam = join(setting('JEROBOAM_BIN_DIR'), 'jeroboam');
  #backend = spawn(join(setting('JEROBOAM_BIN_DIR'), 'chaos'), ['backend'], { stdio: ['pipe', 'pipe', 'inherit'] });
  #backendLines = createInterface(this.#backend.stdout)[Symbol.asyncIterator]();
  /** @type {Promise<MockAddresses>} */
  mock = this.#backendLines.next().then((line) => JSON.parse(line.value));
  /** An empty configuration keeps the members from reading this machine's own. */
  #config = ['--config', this.#write('empty.toml', '')];

  /**
   * @param {string} name
   * @param {string} text
   */
  #write(name, text) {
    const path = join(this.#directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** @param {string[]} words */
  #run(...words) {
    return execFileSync(this.#jeroboam, [...words, ...this.#config], { encoding: 'utf8', timeout: PATIENCE_MS }).trim();
  }

  /**
   * @param {number} size
   * @param {Record<string, string>} overrides configuration keys
   */
  async start(size, overrides = {}) {
    process.once('exit', () => this.members.forEach((member) => member.process?.kill('SIGKILL')));
    const mock = await this.mock;
    const tokens = USERS.map(([token, project, user, role]) =>
      `[[token]]\ntoken = "${token}"\nproject_id = ${JSON.stringify(project)}\nuser_id = ${JSON.stringify(user)}\nroles = ["${role}"]\n`);
    const key = join(this.#directory, 'secrets.key');
    this.#run('pki', 'key', key);
    const settings = Object.entries({
      'api.tokens': this.#write('tokens.toml', tokens.join('')),
      'api.default_quota': '1000000',
      'secrets.key_file': key,
      'drivers.docker.endpoint': mock.docker,
      'drivers.heat.auth_url': mock.identity,
      'drivers.heat.region': 'RegionOne',
      'drivers.heat.application_credential': 'conductor-credential',
      'drivers.heat.application_credential_secret_file': this.#write('credential', mock.application_credential_secret),
      'drivers.heat.api_cidr': '127.0.0.0/8',
      'drivers.heat.poll': '200ms',
      ...overrides,
    }).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
    for (let number = 1; number <= size; number += 1) {
      const [name, api, peer] = [`member-${number}`, await freeAddress(), await freeAddress()];
      const identity = ['--name', name, '--zone', `zone-${number}`, '--data-dir', join(this.#directory, name)];
      const member = { name, url: `http://${api}`, flags: [...identity, '--listen', api, '--peer-listen', peer, '--insecure', ...settings] };
      this.members.push(member);
      const token = number > 1 && this.#run('member', 'add', '--quiet', '--data-dir', join(this.#directory, 'member-1'));
      await this.launch([member], token ? ['--token', token] : ['--bootstrap']);
    }
  }

  /** @param {number} number from 1 */
  member(number) {
    return this.members[number - 1] ?? assert.fail(`there is no member ${number}`);
  }

  /**
   * Starts members together, and waits until they are ready.
   * @param {Member[]} members
   * @param {string[]} flags
   */
  async launch(members, flags = []) {
    await Promise.all(members.map(async (member) => {
      const path = join(this.#directory, `${member.name}.log`);
      const log = openSync(path, 'a');
      const child = spawn(this.#jeroboam, ['server', ...this.#config, ...member.flags, ...flags], { stdio: ['ignore', log, log] });
      closeSync(log);
      member.process = child;
      await until(`${member.name} is ready`, () => {
        if (child.exitCode !== null) assert.fail(`${member.name} exited: ${readFileSync(path, 'utf8').slice(-2000)}`);
        return fetch(`${member.url}/readyz`).then((response) => response.ok, () => false);
      });
    }));
  }

  /** @param {Member} member */
  async kill({ process: child }) {
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  /** @param {'fail-stacks' | 'repair'} command */
  async tellBackend(command) {
    this.#backend.stdin.write(`${command}\n`);
    assert.equal((await this.#backendLines.next()).value, command);
  }

  /**
   * Calls the first member's API, and retries while it is unavailable, as during an election.
   * @param {string} token
   * @param {string} method
   * @param {string} path
   * @param {unknown} [body]
   * @returns {Promise<any>}
   */
  async call(token, method, path, body) {
    const headers = {
      'X-Auth-Token': token,
      'Content-Type': 'application/json',
      'OpenStack-API-Version': 'container-infra latest',
      'Idempotency-Key': crypto.randomUUID(),
    };
    let [status, text] = [0, ''];
    await until(`${method} ${path} is served`, async () => {
      // The member may have closed an idle connection just as it was reused.
      const response = await fetch(this.member(1).url + path, { method, headers, body: JSON.stringify(body) }).catch(() => null);
      if (!response) return false;
      [status, text] = [response.status, await response.text()];
      return status !== 503;
    });
    assert.ok(status < 300, `${method} ${path}: ${status} ${text}`);
    return text && JSON.parse(text);
  }

  /**
   * Creates a template and returns its ID.
   * @param {string} token
   * @param {Record<string, unknown>} fields
   * @returns {Promise<string>}
   */
  async createTemplate(token, fields) {
    const defaults = { coe: 'swarm', driver: 'heat', image_id: 'fedora-coreos', keypair_id: 'default', external_network_id: 'public' };
    return (await this.call(token, 'POST', '/v1/clustertemplates', { ...defaults, ...fields })).uuid;
  }

  /**
   * Creates a cluster and returns its ID.
   * @param {string} token
   * @param {string} name
   * @param {string} template
   * @returns {Promise<string>}
   */
  async createCluster(token, name, template) {
    return (await this.call(token, 'POST', '/v1/clusters', { name, cluster_template_id: template })).uuid;
  }

  async stop() {
    await Promise.all(this.members.map((member) => this.kill(member)));
    this.#backend.stdin.end();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
