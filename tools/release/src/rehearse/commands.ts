import assert from 'node:assert/strict';
import {
  ClusterClient,
  freeClusterPort,
  freePort,
  RawClient,
  startRedis,
} from '@undermoon/testkit';
import type { RunningCommand, Sandbox } from './sandbox.ts';

const TIMEOUT_MS = 60_000;

interface RunningCluster extends RunningCommand {
  readonly broker: string;
  readonly proxies: readonly { readonly address: string }[];
}

/** For each command, starts it with npx and checks that it works. */
export const COMMAND_CHECKS: Readonly<Record<string, (sandbox: Sandbox) => Promise<void>>> = {
  undermoon: checkCluster,
  'undermoon-proxy': async (sandbox) => {
    await using redis = await startRedis();
    const address = `127.0.0.1:${await freePort()}`;
    const page = `127.0.0.1:${await freePort()}`;
    // The console and the threads need further files of the package.
    const extras = ['--console', '--console-address', page, '--thread-number', '2'];
    const args = [redis.address, '--address', address, ...extras];
    await using proxy = await sandbox.start('undermoon-proxy', args);
    assert.match(proxy.firstLine, /listening/);
    await using client = await RawClient.connect(address, TIMEOUT_MS);
    await client.command('SET', 'a', 'hello');
    await using direct = await RawClient.connect(redis, TIMEOUT_MS);
    assert.deepEqual(await direct.command('STRLEN', 'a'), { type: 'integer', value: 5 });
    await checkPage(`http://${page}/`);
  },
  'undermoon-broker': async (sandbox) => {
    const address = `127.0.0.1:${await freePort()}`;
    await using broker = await sandbox.start('undermoon-broker', ['--address', address]);
    assert.match(broker.firstLine, /listening/);
    await fetchText(`http://${address}/api/v3/metadata`);
    await checkPage(`http://${address}/`);
    await checkPage(`http://${address}/api/v3/docs`);
  },
  'undermoon-coordinator': async (sandbox) => {
    const address = `127.0.0.1:${await freePort()}`;
    // The default broker address could be that of a real cluster.
    const args = ['--broker-address', '127.0.0.1:1', '--metrics-address', address];
    await using coordinator = await sandbox.start('undermoon-coordinator', args);
    assert.match(coordinator.firstLine, /^undermoon-coordinator /);
    assert.match(await fetchText(`http://${address}/metrics`), /undermoon_coordinator_/);
  },
  // It cannot start without Kubernetes.
  'undermoon-operator': async (sandbox) => {
    assert.match(await sandbox.run('npx', ['undermoon-operator', '--print-config']), /image/);
  },
};

/** Starts a cluster, and writes and reads keys. */
export async function checkCluster(sandbox: Sandbox, source?: string): Promise<void> {
  await using cluster = await startCluster(sandbox, source);
  const seeds = cluster.proxies.slice(0, 1).map(({ address }) => address);
  const client = new ClusterClient({ seeds, timeoutMs: TIMEOUT_MS });
  for (const key of ['a', 'b', 'c']) {
    await client.command('SET', key, 'hello');
    assert.deepEqual(await client.command('STRLEN', key), { type: 'integer', value: 5 });
  }
  await client.close();
}

/** Runs `undermoon up` with its default shape, on free ports. `source` is the package's name or URL. */
export async function startCluster(
  sandbox: Sandbox,
  source: string = 'undermoon',
): Promise<RunningCluster> {
  const port = await freeClusterPort();
  const args = ['up', '--json', '--port', `${port}`, '--broker-port', `${port + 20}`];
  const up = await sandbox.start(source, args);
  return { ...(JSON.parse(up.firstLine) as RunningCluster), ...up };
}

/** Fetches a page with its scripts and styles, which are separate files of the package. */
async function checkPage(url: string): Promise<void> {
  const links = (await fetchText(url)).match(/(?<=(?:src|href)=")[^"]+\.(?:js|css)(?=")/g);
  assert.ok(links !== null, `${url} has no script`);
  for (const link of links) await fetchText(new URL(link, url).href);
}

async function fetchText(url: string): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const body = await response.text();
  assert.ok(response.ok, `${url} returned ${response.status}: ${body}`);
  return body;
}
