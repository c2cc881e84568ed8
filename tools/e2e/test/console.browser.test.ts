// Drives the web console in Chromium. With UPDATE_SCREENSHOTS=1, it also replaces the images in the docs.
import { fileURLToPath } from 'node:url';
import { startCluster } from '@undermoon/local-cluster';
import { freePort, startProgram, startRedis } from '@undermoon/testkit';
import { describe, test } from 'vitest';
import { programFile } from '../src/programs.ts';
import { ConsolePage, findChromium, launchChromium } from '../src/console/console-page.ts';
import { MAINTENANCE_SCENARIOS } from '../src/console/maintenance-scenarios.ts';
import { RESULT_SCENARIOS } from '../src/console/result-scenarios.ts';
import { SCENARIOS } from '../src/console/scenarios.ts';
import { SHAPE_SCENARIOS } from '../src/console/shape-scenarios.ts';
import { ShopTraffic } from '../src/console/shop-traffic.ts';
import { UPSTREAM_SCENARIOS } from '../src/console/upstream-scenarios.ts';

const SCREENSHOTS = fileURLToPath(new URL('../../../docs/images/', import.meta.url));
const CHROMIUM = findChromium() ?? '';

async function testConsole(): Promise<void> {
  await using cluster = await startCluster({
    name: 'shop',
    spareProxies: 3,
    secure: true,
    settings: { proxy: { slowlog_sample_rate: 1 }, redis: { maxmemory: '256mb' } },
  });
  await using traffic = await ShopTraffic.start(cluster);
  await using browser = await launchChromium(CHROMIUM);
  const screenshots = process.env['UPDATE_SCREENSHOTS'] ? SCREENSHOTS : null;
  const view = await ConsolePage.open(browser, cluster.brokerUrl, screenshots);
  await runScenarios(SCENARIOS, { cluster, traffic, view });
}

async function testShapes(): Promise<void> {
  await using cluster = await startCluster({
    shards: 3,
    replicas: 1,
    serversPerProxy: 4,
    spareProxies: 1,
  });
  await using browser = await launchChromium(CHROMIUM);
  const view = await ConsolePage.open(browser, cluster.brokerUrl, null);
  await runScenarios(SHAPE_SCENARIOS, { cluster, view });
}

async function testMaintenance(): Promise<void> {
  await using cluster = await startCluster({
    shards: 1,
    replicas: 1,
    sharding: false,
    spareProxies: 0,
    secure: true,
  });
  await using browser = await launchChromium(CHROMIUM);
  const view = await ConsolePage.open(browser, cluster.brokerUrl, null);
  await runScenarios(MAINTENANCE_SCENARIOS, { cluster, view });
}

async function testResults(): Promise<void> {
  await using cluster = await startCluster({ shards: 2, replicas: 1, spareProxies: 1 });
  await using browser = await launchChromium(CHROMIUM);
  const view = await ConsolePage.open(browser, cluster.brokerUrl, null);
  await runScenarios(RESULT_SCENARIOS, { cluster, view });
}

async function testUpstream(): Promise<void> {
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
  await using browser = await launchChromium(CHROMIUM);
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

/* oxlint-disable vitest/expect-expect -- the assertions are in the scenarios */
describe.skipIf(CHROMIUM === '')('the web console', { timeout: 900_000 }, () => {
  test('shows a proxy in upstream mode', testUpstream);
  test('guides the restart of a host', testMaintenance);
  test('reports results that are true and last', testResults);
  test('changes the shape of a cluster', testShapes);
  test('operates a cluster under load', testConsole);
});
