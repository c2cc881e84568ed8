import assert from 'node:assert/strict';
import path from 'node:path';
import { findProgram } from '@undermoon/testkit';
import axe from 'axe-core';
import { type Browser, chromium, type Locator, type Page } from 'playwright-core';
import { LIST_UNREADABLE_TEXT } from './unreadable-text.ts';

const DESKTOP = { width: 1360, height: 860 };
const LAPTOP = { width: 1280, height: 800 };
const PHONE = { width: 360, height: 780 };
const LIST_SCROLLING_TABLES = `[...document.querySelectorAll('.table-scroll')]
  .filter((table) => table.scrollWidth > table.clientWidth).map((table) => table.ariaLabel)`;
const RUN_AXE = `axe.run({ resultTypes: ['violations'] }).then(({ violations }) =>
  violations.flatMap(({ id, nodes }) => nodes.map((node) => [id, node.html, node.failureSummary].join('\\n'))))`;
const QUIET_BROWSER = [
  '--disable-gpu',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

/** Finds Chromium through UNDERMOON_CHROMIUM or PATH. Returns `null` if it is not installed. */
export function findChromium(): string | null {
  return process.env['UNDERMOON_CHROMIUM'] ?? findProgram('chromium');
}

/** Starts a headless browser that makes no requests of its own. */
export function launchChromium(executablePath: string): Promise<Browser> {
  return chromium.launch({ executablePath, args: QUIET_BROWSER });
}

/** A browser tab with the console. It records everything that a well-behaved page never does. */
export class ConsolePage {
  readonly page: Page;
  readonly #screenshots: string | null;
  readonly #misbehavior: string[] = [];

  private constructor(page: Page, screenshots: string | null) {
    this.page = page;
    this.#screenshots = screenshots;
  }

  /** @param screenshots The directory for screenshots, or `null` to take none. */
  static async open(
    browser: Browser,
    url: string,
    screenshots: string | null,
  ): Promise<ConsolePage> {
    const page = await browser.newPage({
      viewport: DESKTOP,
      colorScheme: 'dark',
      reducedMotion: 'reduce',
      // The cluster has its own certificate authority.
      ignoreHTTPSErrors: true,
    });
    page.setDefaultTimeout(60_000);
    const view = new ConsolePage(page, screenshots);
    const report = (text: string) => view.#misbehavior.push(text);
    page.on('pageerror', (error) => report(`uncaught ${error.stack}`));
    page.on('dialog', (dialog) => report(`opened a dialog: ${dialog.message()}`));
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) report(message.text());
    });
    page.on('request', (request) => {
      if (!request.url().startsWith(`${url}/`)) report(`requested ${request.url()}`);
    });
    await page.goto(`${url}/`);
    return view;
  }

  /** Signs in with the keyboard only. */
  async signIn(token: string): Promise<void> {
    await this.page.locator('input:focus').waitFor();
    await this.page.keyboard.insertText(token);
    await this.page.keyboard.press('Enter');
  }

  /** Follows a link of the main navigation. */
  async show(name: string): Promise<void> {
    const navigation = this.page.getByRole('navigation', { name: 'Views' });
    await navigation.getByRole('link', { name }).click();
    await navigation.locator('[aria-current]', { hasText: name }).waitFor();
    await this.page.getByText('Loading…').first().waitFor({ state: 'detached' });
  }

  /** Opens the dialog of an action. */
  async openAction(name: string): Promise<Locator> {
    await this.page.getByRole('button', { name, exact: true }).first().click();
    return this.page.getByRole('dialog');
  }

  /** Confirms the open preview. One that warns of data loss must be blocked until `text` is typed. */
  async confirm(verb: string, text?: string): Promise<void> {
    const dialog = this.page.getByRole('dialog');
    await dialog.getByRole('region', { name: 'Preview' }).waitFor();
    const button = dialog.getByRole('button', { name: verb, exact: true });
    if (text !== undefined) {
      await dialog.getByText(/data loss/i).waitFor();
      assert.ok(await button.isDisabled());
      await dialog.getByLabel('to confirm').fill(text);
    }
    await button.click();
    await dialog.waitFor({ state: 'detached' });
  }

  /** Waits until the page reports the success of an action, and dismisses the message. Returns its text. */
  async waitForSuccess(action: string): Promise<string> {
    const toast = this.page.locator('.toast', { hasText: action });
    await toast.getByText(/^(Succeeded|Failed)$/).waitFor();
    const text = await toast.innerText();
    assert.match(text, /Succeeded/);
    await toast.getByRole('button', { name: 'Dismiss' }).click();
    return text;
  }

  /** Carries out an action without parameters, and waits for its success. `text` is as for `confirm`. */
  async perform(verb: string, target?: string, text?: string): Promise<string> {
    const name = target === undefined ? verb : `${verb} ${target}`;
    await this.openAction(name);
    await this.confirm(verb, text);
    return this.waitForSuccess(name);
  }

  /** Checks the current view with axe in both themes, that its text is readable on a phone, and that its tables fit a laptop. */
  async assertAccessible(): Promise<void> {
    const { page } = this;
    await page.setViewportSize(LAPTOP);
    assert.deepEqual(await page.evaluate(LIST_SCROLLING_TABLES), [], 'tables that scroll sideways');
    // The page's CSP forbids script tags, but does not apply to the debugging protocol.
    await page.evaluate(axe.source);
    for (const [colorScheme, size] of [
      ['light', PHONE],
      ['dark', DESKTOP],
    ] as const) {
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
      assert.deepEqual(await page.evaluate(RUN_AXE), [], `axe, ${colorScheme} theme`);
      const width = await page.evaluate<number>('document.documentElement.scrollWidth');
      assert.ok(width <= size.width, `the page is ${width} px wide on a screen of ${size.width}`);
      if (size === PHONE) assert.deepEqual(await page.evaluate(LIST_UNREADABLE_TEXT), []);
    }
  }

  /** Saves `console-<name>.png`, if screenshots are enabled. */
  async capture(name: string, colorScheme: 'dark' | 'light' = 'dark'): Promise<void> {
    if (this.#screenshots === null) return;
    await this.page.emulateMedia({ colorScheme });
    await this.page.locator(`html[data-theme=${colorScheme}]`).waitFor();
    await this.page.mouse.move(0, 0);
    await this.page.screenshot({ path: path.join(this.#screenshots, `console-${name}.png`) });
  }

  readText(): Promise<string> {
    return this.page.locator('body').innerText().catch(String);
  }

  /** Fails if there was an uncaught error, a CSP violation, an `alert()` or a request to another host. */
  assertWellBehaved(): void {
    assert.deepEqual(this.#misbehavior, []);
  }
}
