// Gives the stacks of the mock Heat a Kubernetes API. The mock reports only Docker addresses, and its Kubernetes has no TLS.

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';

/** @param {http.Server} server */
async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/**
 * @param {string} base
 * @param {(answer: http.IncomingMessage, response: http.ServerResponse) => unknown} relay
 * @returns {http.RequestListener}
 */
function proxy(base, relay) {
  return (request, response) => {
    const upstream = http.request(base + request.url, { method: request.method, headers: request.headers }, (answer) => {
      delete answer.headers['content-length'];
      relay(answer, response.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    pipeline(request, upstream.on('error', () => response.destroy()), () => {});
  };
}

/**
 * Starts a TLS front for the mock Kubernetes, and a proxy for the mock cloud whose stacks report that front.
 * @param {import('node:test').TestContext} test
 * @param {import('./members.js').MockAddresses} mock
 */
export async function startKubernetesMaster(test, mock) {
  const cloudHost = new URL(mock.identity).host;
  const master = https.createServer(proxy(mock.kubernetes, (answer, response) => pipeline(answer, response, () => {})));
  const cloud = http.createServer(proxy(`http://${cloudHost}`, async (answer, response) => {
    const body = await text(answer).catch(() => '');
    response.end(body.replaceAll(mock.docker, `https://${masterHost}`).replaceAll(cloudHost, proxyHost));
  }));
  const [masterHost, proxyHost] = [await listen(master), await listen(cloud)];
  test.after(() => [master, cloud].forEach((server) => server.close().closeAllConnections()));
  return {
    identity: mock.identity.replace(cloudHost, proxyHost),

    /**
     * Has the master's certificate signed, as a booting node does.
     * @param {(csr: string) => Promise<string>} sign
     */
    async boot(sign) {
      const options = 'req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=master -addext subjectAltName=IP:127.0.0.1';
      const output = execFileSync('openssl', options.split(' '), { encoding: 'utf8', stdio: 'pipe' });
      const [key = '', csr = ''] = output.split(/(?=-----BEGIN)/);
      master.setSecureContext({ key, cert: await sign(csr) });
    },
  };
}
