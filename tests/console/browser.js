// Drives the console in Chromium, and fails a test whose page throws, violates its Content Security Policy or contacts another host.

import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';
import { PATIENCE_MS, setting } from './members.js';

/** @import { Browser, Page } from 'playwright-core' */

export function launchBrowser() {
  return chromium.launch({ executablePath: setting('CHROMIUM'), args: ['--disable-gpu', '--disable-quic'], timeout: PATIENCE_MS });
}

/**
 * Opens the console in a new browser profile, which is closed when the test ends.
 * @param {import('node:test').TestContext} test
 * @param {Browser} browser
 * @param {string} url a member's API
 */
export async function openConsole(test, browser, url, width = 1280) {
  const context = await browser.newContext({ viewport: { width, height: 800 } });
  context.setDefaultTimeout(PATIENCE_MS);
  const page = await context.newPage();
  /** @type {string[]} */
  const problems = [];
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('console', (message) => /Content.Security.Policy|Trusted/i.test(message.text()) && problems.push(message.text()));
  page.on('request', (request) => new URL(request.url()).origin !== url && problems.push(`requested ${request.url()}`));
  test.after(async () => {
    await context.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(`${url}/console`);
  return page;
}

/**
 * @param {Page} page
 * @param {string} name
 */
export function button(page, name) {
  return page.getByRole('button', { name, exact: true });
}

/**
 * Presses a button of the open dialog.
 * @param {Page} page
 * @param {string} name
 */
export function confirm(page, name) {
  return page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
}

/**
 * Fills the fields with these labels, and presses Enter.
 * @param {Page} page
 * @param {Record<string, string>} values
 */
export async function submit(page, values) {
  for (const [label, value] of Object.entries(values)) await page.locator('form').getByLabel(label, { exact: true }).fill(value);
  await page.keyboard.press('Enter');
}

/**
 * @param {Page} page
 * @param {string} token
 */
export async function logIn(page, token) {
  await submit(page, { Token: token });
  await connectionIs(page, 'Live');
}

/**
 * @param {Page} page
 * @param {string} state
 */
export function connectionIs(page, state) {
  return page.getByRole('status', { name: 'Connection' }).getByText(state).waitFor();
}

/**
 * Changes the address after `#`, as a pasted link does.
 * @param {Page} page
 * @param {string} route
 */
export function visit(page, route) {
  return page.goto(new URL(`#${route}`, page.url()).href);
}

/**
 * @param {Page} page
 * @param {string} name
 */
export function region(page, name) {
  return page.getByRole('region', { name, exact: true });
}

/**
 * Returns the names in the cluster list.
 * @param {Page} page
 */
export function listedNames(page) {
  return page.locator('tbody a').allTextContents();
}

/**
 * @param {Page} page
 * @param {string} status
 */
export function statusIs(page, status) {
  return page.locator('.title').getByText(status, { exact: true }).waitFor();
}

/** @param {Page} page */
export function storedToken(page) {
  return page.evaluate(() => JSON.parse(sessionStorage.getItem('jeroboam.login') ?? '').token);
}

/**
 * Checks that no part of the page needs horizontal scrolling, and that no text has become markup.
 * @param {Page} page
 */
export async function assertLayout(page) {
  const overflowing = await page.locator('html, dialog, .scroll').evaluateAll((all) => all
    .filter((part) => part.scrollWidth > part.clientWidth)
    .map((part) => `${part.className || part.localName} needs ${part.scrollWidth} px, and has ${part.clientWidth}`));
  assert.deepEqual([overflowing, await page.locator('img:not(.brand img)').count(), await page.evaluate(() => 'injected' in window)], [[], 0, false]);
}

/** @param {import('playwright-core').Locator} part */
export async function assertOnFirstScreen(part) {
  assert.ok(await part.evaluate((element) => element.getBoundingClientRect().bottom + scrollY < innerHeight), `${part} needs scrolling`);
}

/**
 * Opens a tab of a cluster's page.
 * @param {Page} page
 * @param {string} name
 */
export function openTab(page, name) {
  return page.getByRole('navigation', { name: 'Tabs' }).getByRole('link', { name }).click();
}

/**
 * Opens the tab with a cluster's events, and unfolds all of them.
 * @param {Page} page
 */
export async function showAllEvents(page) {
  await openTab(page, 'Activity');
  await region(page, 'Events').getByText('All events').click();
}

/**
 * Checks that no line ends inside a word. Only a word that is longer than a phone's cell is wide may break.
 * @param {Page} page
 */
export async function assertWholeWords(page) {
  const broken = await page.getByRole('main').evaluate((main) => {
    const found = [];
    const texts = document.createTreeWalker(main, NodeFilter.SHOW_TEXT);
    for (let text = texts.nextNode(); text; text = texts.nextNode()) {
      for (const { 0: word, index } of (text.nodeValue ?? '').matchAll(/(?<![a-z\d])[a-z\d]{2,24}(?![a-z\d])/gi)) {
        const range = new Range();
        range.setStart(text, index);
        range.setEnd(text, index + word.length);
        if (new Set([...range.getClientRects()].map(({ top }) => Math.round(top))).size > 1) found.push(word);
      }
    }
    return found;
  });
  assert.deepEqual(broken, []);
}
