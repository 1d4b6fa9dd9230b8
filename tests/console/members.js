// Real members on loopback, with every driver pointed at the mock backends. The program `testkit` runs both.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

/** @typedef {{docker: string, identity: string, kubernetes: string, settings: Record<string, string>}} MockAddresses */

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
  return process.env[name] ?? assert.fail(`${name} is not set; run cargo xtask test-console`);
}

/**
 * Polls until `check` returns a truthy value.
 * @param {string} condition
 * @param {() => Promise<unknown>} check
 */
export async function until(condition, check, limitMs = PATIENCE_MS) {
  const deadline = performance.now() + limitMs;
  while (!(await check())) {
    assert.ok(performance.now() < deadline, `timed out waiting until ${condition}`);
    await sleep(250);
  }
}

export class Group {
  /** @type {{url: string}[]} */
  #members = [];
  #directory = mkdtempSync(join(tmpdir(), 'jeroboam-console-'));
  #kit = spawn(join(setting('JEROBOAM_BIN_DIR'), 'testkit'), { stdio: ['pipe', 'pipe', 'inherit'] });
  #responses = createInterface(this.#kit.stdout)[Symbol.asyncIterator]();
  /** @type {Promise<MockAddresses>} */
  mock = this.request({ mock: this.#directory });

  /**
   * Sends one of the requests that tests/kit/src/main.rs lists.
   * @param {unknown} request
   * @returns {Promise<any>}
   */
  async request(request) {
    this.#kit.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await this.#responses.next();
    assert.ok(!line.done, 'the test kit has exited');
    const response = JSON.parse(line.value);
    assert.ifError(response.error);
    return response;
  }

  /**
   * @param {number} size
   * @param {Record<string, string>} overrides configuration keys
   */
  async start(size, overrides = {}) {
    const group = {
      binary: join(setting('JEROBOAM_BIN_DIR'), 'jeroboam'),
      directory: this.#directory,
      tokens: USERS.map(([token, project, user, role]) => ({ token, project, user, role })),
      settings: { ...(await this.mock).settings, 'api.default_quota': '1000000', ...overrides },
      members: Array.from({ length: size }, (_, index) => ({ 'member.zone': `zone-${index + 1}` })),
    };
    await this.request({ group });
    this.#members = await this.request('start');
  }

  /** @param {number} number from 1 */
  member(number) {
    return this.#members[number - 1] ?? assert.fail(`there is no member ${number}`);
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
    this.#kit.stdin.end();
    await once(this.#kit, 'exit');
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
  }
}
