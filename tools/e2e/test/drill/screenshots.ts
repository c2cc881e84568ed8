import path from 'node:path';
import { ConsolePage, findChromium, launchChromium } from '../../src/console/console-page.ts';
import type { Site } from './site.ts';

type Browser = Awaited<ReturnType<typeof launchChromium>>;

/** Saves what the operator sees in the console. */
export class Screenshots {
  readonly #directory: string;
  readonly #browser: Browser;
  #count = 0;

  private constructor(directory: string, browser: Browser) {
    this.#directory = directory;
    this.#browser = browser;
  }

  /** Throws if Chromium is not installed. */
  static async start(directory: string): Promise<Screenshots> {
    const chromium = findChromium();
    if (chromium === null) throw new Error('Chromium not found: set UNDERMOON_CHROMIUM');
    return new Screenshots(directory, await launchChromium(chromium));
  }

  /** Signs in again, as someone who has just been paged, and saves one view. */
  async capture(site: Site, incident: string, view: string): Promise<void> {
    const tab = await ConsolePage.open(this.#browser, site.brokerUrl, null);
    await using page = tab.page;
    await tab.signIn(site.onCallToken);
    await tab.show(view);
    const file = path.join(this.#directory, `${incident}-${++this.#count}.png`);
    await page.screenshot({ path: file, fullPage: true });
    tab.assertWellBehaved();
  }

  stop(): Promise<void> {
    return this.#browser.close();
  }
}
