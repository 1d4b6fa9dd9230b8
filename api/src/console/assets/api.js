// The REST API of the member that served this page, and the token that it is called with.

/**
 * @typedef {{user_id: string, user_name: string, project_id: string, project_name: string, all_projects: boolean, operator: boolean,
 *   allowed: Record<string, boolean>, drivers: Record<string, string[]>}} Session
 * @typedef {{uuid: string, name: string, status: string, status_reason: string | null, health_status: string | null,
 *   health_status_reason: Record<string, string>, cluster_template_id: string, master_count: number, node_count: number, project_id: string,
 *   user_id: string, api_address: string | null, coe_version: string | null, labels: Record<string, string>, created_at: string,
 *   flavor_id: string | null, master_flavor_id: string | null, findings?: HealthFinding[], hibernation?: string}} Cluster
 * @typedef {{code: string, warning: boolean, cause: string, remedy: string, detail?: string}} HealthFinding
 * @typedef {{uuid: string, name: string}} NamedTemplate
 * @typedef {{uuid: string, name: string, failing_containers: number, failing_workloads: number, upgrade: NamedTemplate | null}} Outline
 * @typedef {{driver: string, coe: string, upgrade: NamedTemplate | null} &
 *   Record<`has_${'own_nodes' | 'servers' | 'kubeconfig' | 'inspection' | 'short_lived_credentials' | 'snapshots'}` |
 *   `can_${'resize' | 'upgrade' | 'change' | 'run_containers' | 'take_snapshot' | 'protect' | 'delete_volumes' | 'upgrade_all_groups'}` |
 *   `can_${'hibernate' | 'wake' | 'rotate_keys' | 'rotate_ca' | 'repair_records'}` | 'is_protected' | 'deletes_volumes', boolean>} Features
 * @typedef {{uuid: string, name: string | null, address: string | null, nodegroup: string | null, role: string, ready: boolean}} ClusterNode
 * @typedef {{uuid: string, name: string | null, image: string, command: string | null, status: string, memory: string | null,
 *   environment: Record<string, string> | null, created_at: string, status_reason?: string, exit_code?: number, health?: string,
 *   replicas?: number, running_replicas?: number, restart_policy?: string, state?: string, problem?: Problem, rollout?: {failure: string | null},
 *   volumes?: {mount_path: string, name: string | null, id: string | null, size: number | null, read_only: boolean}[],
 *   ports?: {container_port: number, host_port: number, protocol: string, addresses: string[]}[]}} Container
 * @typedef {{cause: string, remedy: string}} Problem
 * @typedef {{uuid: string, name: string, coe: string, image_id: string, public: boolean, project_id: string, labels: Record<string, string>} &
 *   Record<'driver' | 'flavor_id' | 'master_flavor_id' | 'keypair_id' | 'external_network_id', string | null> &
 *   Record<'fixed_network' | 'fixed_subnet' | 'network_driver', string | null> & {docker_volume_size: number | null}} Template
 * @typedef {{uuid: string, name: string, role: string, node_count: number, min_node_count: number, max_node_count: number | null,
 *   flavor_id: string | null, status: string, is_default: boolean}} NodeGroup
 * @typedef {{member: number, name: string, role: string, leader: boolean, up: boolean, draining: boolean, zone: string, api_address: string,
 *   program: string, started_at: string}} Member
 */

/** The API's root, including the path prefix of a proxy. */
const ROOT = new URL('../../', import.meta.url);
const STORAGE_KEY = 'jeroboam.login';
const TIMEOUT_MS = 30_000;
/** Longer than a member waits for a container engine by default. */
export const ENGINE_TIMEOUT_MS = 150_000;
const PAGES_MAX = 10;

/** Lets a read succeed without a quorum. */
export const STALE = { 'Jeroboam-Consistency': 'stale' };

/** A failed request. The status is 0 if no member responded. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   * @param {boolean} replayed whether this is the stored result of the request's idempotency key
   */
  constructor(status, message, replayed = false) {
    super(message);
    this.status = status;
    this.replayed = replayed;
  }

  /** Whether the service failed, rather than refused. A write may then have taken effect. */
  get unavailable() {
    return this.status === 0 || this.status >= 500;
  }
}

/** Dispatches `expired` when the API rejects the stored token, and `warning` with the warnings of a successful response. */
export const apiEvents = new EventTarget();

/**
 * Returns this tab's login. `issued` is true if the console obtained the token, and so may revoke it.
 * @returns {{token: string, issued: boolean} | null}
 */
export function storedLogin() {
  return JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? 'null');
}

/** @param {ReturnType<typeof storedLogin>} login */
export function storeLogin(login) {
  if (login) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(login));
  else sessionStorage.removeItem(STORAGE_KEY);
}

/** @typedef {{body?: unknown, headers?: Record<string, string>, signal?: AbortSignal, token?: string, timeoutMs?: number}} Options */

/**
 * Sends a request without a time limit, and returns its successful response.
 * @param {string} method
 * @param {string} path relative to the API's root
 * @param {Options} options
 */
export async function open(method, path, { body, headers, signal, token = storedLogin()?.token }) {
  const response = await fetch(new URL(path, ROOT), {
    method,
    headers: {
      'OpenStack-API-Version': 'container-infra 1.14',
      ...(token && { 'X-Auth-Token': token }),
      ...(body !== undefined && { 'Content-Type': 'application/json' }),
      ...headers,
    },
    body: JSON.stringify(body),
    cache: 'no-store',
    // A redirect would carry the token along.
    redirect: 'error',
    signal,
  }).catch(noResponse);
  const detail = response.headers.get('Jeroboam-Warning');
  if (detail) apiEvents.dispatchEvent(new CustomEvent('warning', { detail }));
  if (response.ok) return response;
  if (response.status === 401 && token && token === storedLogin()?.token) apiEvents.dispatchEvent(new Event('expired'));
  const fault = await response.json().catch(() => null);
  // A load balancer's error page is not JSON.
  if (!fault && response.status >= 500) throw new ApiError(0, `A proxy answered ${response.status}.`);
  const message = fault?.errors?.[0]?.detail ?? fault?.error?.message ?? `The server answered ${response.status}.`;
  throw new ApiError(response.status, message, response.headers.has('Jeroboam-Replayed'));
}

/** @returns {never} */
function noResponse() {
  throw new ApiError(0, 'The server did not respond.');
}

/**
 * Sends a request and returns its JSON body, or null for 204.
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<any>}
 */
export async function request(method, path, options = {}) {
  const signal = AbortSignal.any([AbortSignal.timeout(options.timeoutMs ?? TIMEOUT_MS), ...(options.signal ? [options.signal] : [])]);
  const response = await open(method, path, { ...options, signal });
  return response.status === 204 ? null : response.json().catch(noResponse);
}

/**
 * Returns a function that sends writes. Repeating a write whose outcome is unknown reuses its idempotency key, so it takes effect once.
 */
export function createWriter(timeoutMs = TIMEOUT_MS) {
  /** @type {Map<string, string>} */
  const keys = new Map();
  /**
   * @param {string} method
   * @param {string} path
   * @param {unknown} [body]
   */
  return async (method, path, body) => {
    const write = JSON.stringify([method, path, body]);
    // crypto.randomUUID is missing on plain HTTP.
    const key = keys.get(write) ?? crypto.getRandomValues(new Uint32Array(4)).join('-');
    keys.delete(write);
    try {
      return await request(method, path, { body, timeoutMs, headers: { 'Idempotency-Key': key } });
    } catch (error) {
      if (error instanceof ApiError && error.unavailable && !error.replayed) keys.set(write, key);
      throw error;
    }
  };
}

/**
 * Reads the first pages of a list.
 * @param {(path: string) => Promise<any>} get it may return null for a list that is hidden
 * @param {string} path below `v1/`, with a query
 * @returns {Promise<{rows: any[], isWhole: boolean}>}
 */
export async function listAll(get, path, pages = PAGES_MAX) {
  const [rows, key = ''] = [/** @type {any[]} */ ([]), path.split(/[/?]/)[0]];
  for (let page = 0; page < pages; page += 1) {
    const response = await get(`v1/${path}${page > 0 ? `&marker=${rows.at(-1).uuid}` : ''}`);
    rows.push(...(response?.[key] ?? []));
    if (!response?.next) return { rows, isWhole: response !== null };
  }
  return { rows, isWhole: false };
}

/**
 * Returns the outlines of at most 100 clusters, by their IDs.
 * @param {Reader} reader
 * @param {string[]} ids
 * @returns {Promise<Map<string, Outline>>}
 */
export async function loadOutlines(reader, ids) {
  /** @type {{clusters: Outline[]}} */
  const { clusters } = (ids.length > 0 && (await reader.getIfAllowed(`console/clusters?ids=${[...new Set(ids)].join(',')}`))) || { clusters: [] };
  return new Map(clusters.map((outline) => [outline.uuid, outline]));
}

/** Makes the reads of one refresh. They are linearizable, or stale if the member has no quorum. */
export class Reader {
  stale = false;

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.signal = signal;
  }

  /**
   * @param {string} path
   * @returns {Promise<any>}
   */
  async get(path) {
    if (!this.stale) {
      try {
        return await request('GET', path, { signal: this.signal });
      } catch (error) {
        if (!(error instanceof ApiError && error.status === 503)) throw error;
      }
    }
    this.stale = true;
    return this.getLocal(path);
  }

  /**
   * Reads the member's own state without waiting for a quorum.
   * @param {string} path
   */
  getLocal(path) {
    return request('GET', path, { signal: this.signal, headers: STALE });
  }

  /**
   * Like `get`, but returns null if the caller may not see the resource.
   * @param {string} path
   */
  getIfAllowed(path) {
    return this.get(path).catch((error) => {
      if (error instanceof ApiError && [403, 404].includes(error.status)) return null;
      throw error;
    });
  }
}
