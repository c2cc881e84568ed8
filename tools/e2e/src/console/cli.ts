// `pnpm e2e console` drives the web console in Chromium, against a real cluster under load. With `--screenshots`, it
// also replaces the images in the docs.
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { startCluster } from '@undermoon/local-cluster';
import {
  freePort,
  parseToolArguments,
  SKIPPED_EXIT_CODE,
  startProgram,
  startRedis,
} from '@undermoon/testkit';
import { programFile } from '../programs.ts';
import { ConsolePage, findChromium, launchChromium } from './console-page.ts';
import { SCENARIOS } from './scenarios.ts';
import { SHAPE_SCENARIOS } from './shape-scenarios.ts';
import { ShopTraffic } from './shop-traffic.ts';
import { UPSTREAM_SCENARIOS } from './upstream-scenarios.ts';

const SCREENSHOTS = fileURLToPath(new URL('../../../../docs/images/', import.meta.url));

const { values } = parseToolArguments(
  'usage: pnpm e2e console [--screenshots] [--upstream-only] (set UNDERMOON_CHROMIUM to choose the browser)',
  (args) =>
    parseArgs({
      args,
      options: { screenshots: { type: 'boolean' }, 'upstream-only': { type: 'boolean' } },
    }),
);

async function testConsole(executablePath: string): Promise<void> {
  await using cluster = await startCluster({
    name: 'shop',
    spareProxies: 3,
    secure: true,
    settings: { proxy: { slowlog_sample_rate: 1 }, redis: { maxmemory: '256mb' } },
  });
  await using traffic = await ShopTraffic.start(cluster);
  await using browser = await launchChromium(executablePath);
  const screenshots = values.screenshots ? SCREENSHOTS : null;
  const view = await ConsolePage.open(browser, cluster.brokerUrl, screenshots);
  await runScenarios(SCENARIOS, { cluster, traffic, view });
}

async function testShapes(executablePath: string): Promise<void> {
  await using cluster = await startCluster({
    shards: 3,
    replicas: 1,
    serversPerProxy: 4,
    spareProxies: 1,
  });
  await using browser = await launchChromium(executablePath);
  const view = await ConsolePage.open(browser, cluster.brokerUrl, null);
  await runScenarios(SHAPE_SCENARIOS, { cluster, view });
}

async function testUpstream(executablePath: string): Promise<void> {
  await using redis = await startRedis();
  const address = `127.0.0.1:${await freePort()}`;
  const consoleAddress = `127.0.0.1:${await freePort()}`;
  const token = 'the-token-of-the-console';
  const args = [
    redis.address,
    '--address',
    address,
    '--console',
    '--console-address',
    consoleAddress,
  ];
  await using proxy = startProgram(programFile('undermoon-proxy'), args, {
    env: { UNDERMOON_CONSOLE_TOKEN: token },
  });
  await proxy.firstLine;
  await using browser = await launchChromium(executablePath);
  const view = await ConsolePage.open(browser, `http://${consoleAddress}`, null);
  await runScenarios(UPSTREAM_SCENARIOS, { redis, proxy, address, token, view });
}

async function runScenarios<Testbed extends { readonly view: ConsolePage }>(
  scenarios: Record<string, (testbed: Testbed) => Promise<void>>,
  testbed: Testbed,
): Promise<void> {
  const { view } = testbed;
  for (const [title, run] of Object.entries(scenarios)) {
    const startedAt = performance.now();
    try {
      await run(testbed);
      view.assertWellBehaved();
    } catch (error) {
      console.error(`FAILED: ${title}\n\n${await view.readText()}`);
      throw error;
    }
    console.info(`passed: ${title} (${((performance.now() - startedAt) / 1000).toFixed(1)} s)`);
  }
}

const executablePath = findChromium();
if (executablePath === null) {
  console.info('skipped: Chromium not found (set UNDERMOON_CHROMIUM to its path)');
  process.exitCode = SKIPPED_EXIT_CODE;
} else {
  await testUpstream(executablePath);
  if (!values['upstream-only']) {
    await testShapes(executablePath);
    await testConsole(executablePath);
  }
}
