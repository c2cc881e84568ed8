// `pnpm e2e console` drives the web console in Chromium, against a real cluster under load. With `--screenshots`, it
// also replaces the images in the docs.
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { startCluster } from '@undermoon/local-cluster';
import { findProgram, parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { chromium } from 'playwright-core';
import { ConsolePage } from './console-page.ts';
import { SCENARIOS } from './scenarios.ts';
import { ShopTraffic } from './shop-traffic.ts';

const SCREENSHOTS = fileURLToPath(new URL('../../../../docs/images/', import.meta.url));
const QUIET_BROWSER = [
  '--disable-gpu',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

const { values } = parseToolArguments(
  'usage: pnpm e2e console [--screenshots] (set UNDERMOON_CHROMIUM to choose the browser)',
  (args) => parseArgs({ args, options: { screenshots: { type: 'boolean' } } }),
);

async function testConsole(executablePath: string): Promise<void> {
  await using cluster = await startCluster({
    name: 'shop',
    spareProxies: 3,
    secure: true,
    settings: { proxy: { slowlog_sample_rate: 1 }, redis: { maxmemory: '256mb' } },
  });
  await using traffic = await ShopTraffic.start(cluster);
  await using browser = await chromium.launch({ executablePath, args: QUIET_BROWSER });
  const screenshots = values.screenshots ? SCREENSHOTS : null;
  const view = await ConsolePage.open(browser, cluster.brokerUrl, screenshots);
  for (const [title, run] of Object.entries(SCENARIOS)) {
    const startedAt = performance.now();
    try {
      await run({ cluster, traffic, view });
      view.assertWellBehaved();
    } catch (error) {
      console.error(`FAILED: ${title}\n\n${await view.readText()}`);
      throw error;
    }
    console.info(`passed: ${title} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
  }
}

const executablePath = process.env['UNDERMOON_CHROMIUM'] ?? findProgram('chromium');
if (executablePath === null) {
  console.info('skipped: Chromium not found (set UNDERMOON_CHROMIUM to its path)');
  process.exitCode = SKIPPED_EXIT_CODE;
} else await testConsole(executablePath);
