// Logging in through a real Keystone.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { button, connectionIs, launchBrowser, logIn, openConsole, storedToken, submit, visit } from './browser.js';
import { Group, setting } from './members.js';

const [url, adminPassword] = [setting('JEROBOAM_TEST_KEYSTONE'), setting('JEROBOAM_TEST_KEYSTONE_PASSWORD')];
/** The name of this run's user and project. */
const name = `console-${crypto.randomUUID().slice(0, 8)}`;
const password = 'pässword "with" spaces ';
const browser = await launchBrowser();
const group = new Group();
let [adminToken, userId] = ['', ''];

/**
 * @param {string} method
 * @param {string} path
 * @param {{token?: string, subject?: string, body?: unknown}} options
 */
function keystone(method, path, { token = adminToken, subject = '', body } = {}) {
  const headers = { 'Content-Type': 'application/json', ...(token && { 'X-Auth-Token': token }), ...(subject && { 'X-Subject-Token': subject }) };
  return fetch(url + path, { method, headers, body: JSON.stringify(body) });
}

/**
 * Issues a token for the project that has the user's name.
 * @param {string} user
 * @param {string} secret
 */
async function issueToken(user, secret) {
  const domain = { id: 'default' };
  const identity = { methods: ['password'], password: { user: { name: user, domain, password: secret } } };
  const response = await keystone('POST', '/auth/tokens', { token: '', body: { auth: { identity, scope: { project: { name: user, domain } } } } });
  return response.headers.get('X-Subject-Token') ?? assert.fail(await response.text());
}

/** @param {string} subject */
async function isValid(subject) {
  return (await keystone('HEAD', '/auth/tokens', { subject })).ok;
}

before(async () => {
  adminToken = await issueToken('admin', adminPassword);
  const { project } = await (await keystone('POST', '/projects', { body: { project: { name, domain_id: 'default' } } })).json();
  userId = (await (await keystone('POST', '/users', { body: { user: { name, password, domain_id: 'default' } } })).json()).user.id;
  const { roles } = await (await keystone('GET', '/roles?name=member')).json();
  assert.ok((await keystone('PUT', `/projects/${project.id}/users/${userId}/roles/${roles[0].id}`)).ok);
  await group.start(1, {
    'api.tokens': '',
    'keystone.auth_url': url,
    'keystone.username': 'admin',
    'keystone.password': adminPassword,
    'keystone.project_name': 'admin',
    'keystone.timeout': '30s',
    'keystone.token_cache_ttl': '1s',
    'lookups.services': '[]',
  });
});
after(() => Promise.all([browser.close(), group.stop()]));

test('a password logs in, and logging out revokes the token', async (t) => {
  const page = await openConsole(t, browser, group.member(1).url);
  await submit(page, { 'User name': name, Password: 'wrong', Project: name });
  await page.getByRole('alert').getByText('Keystone rejected these credentials').waitFor();
  await submit(page, { Password: password, Project: 'admin' });
  await page.getByRole('alert').getByText('Keystone rejected these credentials').waitFor();
  await submit(page, { Project: name });
  await page.getByText(`Project ${name}`).waitFor();
  assert.ok(!(await page.evaluate(() => JSON.stringify([sessionStorage, localStorage, location.href]))).includes('pässword'));
  const token = await storedToken(page);
  assert.ok(await isValid(token));
  await button(page, 'Log out').click();
  await button(page, 'Log in').waitFor();
  assert.ok(!(await isValid(token)));
});

test('an application credential logs in', async (t) => {
  const options = { token: await issueToken(name, password), body: { application_credential: { name } } };
  const { application_credential: credential } = await (await keystone('POST', `/users/${userId}/application_credentials`, options)).json();
  const page = await openConsole(t, browser, group.member(1).url);
  await button(page, 'Application credential').click();
  await submit(page, { ID: 'unknown', Secret: credential.secret });
  await page.getByRole('alert').getByText('Keystone rejected these credentials').waitFor();
  await submit(page, { ID: credential.id });
  await page.getByText('No clusters yet').waitFor();
});

test('a pasted token is not revoked by logging out', async (t) => {
  const page = await openConsole(t, browser, group.member(1).url);
  await button(page, 'Token').click();
  await logIn(page, adminToken);
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  await button(page, 'Log out').click();
  await button(page, 'Log in').waitFor();
  assert.ok(await isValid(adminToken));
});

test('a revoked token ends the session, and the next login returns to the same page', async (t) => {
  const page = await openConsole(t, browser, group.member(1).url);
  const credentials = { 'User name': name, Password: password, Project: name };
  await submit(page, credentials);
  await connectionIs(page, 'Live');
  await visit(page, '/clusters?status=failed');
  assert.ok((await keystone('DELETE', '/auth/tokens', { subject: await storedToken(page) })).ok);
  await page.getByText('Your session has ended').waitFor();
  await submit(page, credentials);
  await page.getByText('No cluster matches').waitFor();
});
