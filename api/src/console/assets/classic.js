// Translates the terms of the classic API, which is the only one with containers and workloads.

/**
 * @param {string} collection
 * @param {string} cluster
 * @param {number} limit
 */
export function newestInCluster(collection, cluster, limit) {
  return `v1/${collection}?bay_ident=${cluster}&sort_dir=desc&limit=${limit}`;
}

/**
 * Returns the field that puts a new container into a cluster.
 * @param {string} cluster
 */
export function inCluster(cluster) {
  return { bay_uuid: cluster };
}

/**
 * @param {any} workload
 * @returns {string}
 */
export function clusterOf(workload) {
  return workload.bay_uuid;
}

/**
 * @param {any} response
 * @returns {import('./api.js').Container & {cluster: string}}
 */
export function readContainer({ bay_uuid, ...fields }) {
  return { ...fields, cluster: bay_uuid };
}
