import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import type { LocalCluster } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import type { ConsolePage } from './console-page.ts';

interface Testbed {
  /** It is secure and unsharded, with one replica and no spare. */
  readonly cluster: LocalCluster;
  readonly view: ConsolePage;
}

/** Other results leave the screen after 10 s. */
const LASTING_MS = 12_000;
/** It follows a library's code. It uses keys of two slots together, once for each line of its input. */
const NODE_LOOP = `for await (const _ of process.stdin) {
  await client.eval(...(client.mget ? [script, 2, 'a', 'b'] : [script, { keys: ['a', 'b'] }])).then(console.log, (error) => console.log(error.message));
}`;
const SCRIPT = "return redis.call('INCR', KEYS[1]) - redis.call('INCR', KEYS[2])";

/** The steps of restarting a host. Each continues where the previous one ended. */
export const MAINTENANCE_SCENARIOS: Record<string, (testbed: Testbed) => Promise<void>> = {
  'says where the credentials are, and starts with the standalone port': async ({
    cluster,
    view,
  }) => {
    await view.signIn(await cluster.brokerClient.createToken('alice', { role: 'admin' }));
    await view.page.getByText('Everything is all right').waitFor();
    await view.show('Connect');
    await view.page.getByText('stand for the client password: ').waitFor();
    await view.page.getByText("is the certificate of the cluster's CA: ").waitFor();
    assert.match(await view.page.locator('.endpoint').first().innerText(), /^Standalone port/);
    await view.assertAccessible();
  },
  'keeps the focus in a dialog after Back': async ({ cluster, view }) => {
    await view.show('Traffic');
    const dialog = await view.openAction(`Scale ${cluster.name}`);
    await dialog.getByRole('button', { name: 'Preview' }).click();
    await dialog.getByRole('button', { name: 'Back' }).click();
    await dialog.locator('input:focus').waitFor();
    await dialog.getByRole('button', { name: 'Cancel' }).click();
  },
  'refuses a second drain, and the Connect code outlasts the drained host': stopHost,
};

async function stopHost(testbed: Testbed): Promise<void> {
  const { cluster, view } = testbed;
  const master = (await cluster.brokerClient.cluster(cluster.name))?.nodes.find(
    ({ role }) => role === 'master',
  );
  const host = cluster.proxies.find(({ address }) => address === master?.proxyAddress);
  const partner = cluster.proxies.find((each) => each !== host);
  assert.ok(host && partner);
  await view.show('Connect');
  using ioredis = await startApplication(testbed, 'ioredis');
  using nodeRedis = await startApplication(testbed, 'node-redis');
  assert.deepEqual([await ioredis.run(), await nodeRedis.run()], ['0', '0']);

  await view.show('Topology');
  await view.openAction(`Drain ${host.address}`);
  await view.confirm('Drain');
  const result = view.page.getByText('Its host may be stopped now');
  await result.waitFor();
  const drainedAt = Date.now();
  const dialog = await view.openAction(`Drain ${partner.address}`);
  await dialog.getByText('is on a drained proxy').waitFor();
  await dialog.getByRole('button', { name: 'Cancel' }).click();

  await Promise.all([host, ...host.redis].map((process) => process.kill('SIGTERM')));
  assert.deepEqual([await ioredis.run(), await nodeRedis.run()], ['0', '0']);
  await until('the result is old', () => Date.now() > drainedAt + LASTING_MS, {
    timeoutMs: 60_000,
  });
  await view.page.reload();
  await result.waitFor();
  await cluster.brokerClient.undrainProxy(host.address);
  await result.waitFor({ state: 'detached' });
}

/** Starts the code that Connect shows for a library. `run` resolves to the reply or the error of one command. */
async function startApplication({ cluster, view }: Testbed, library: string) {
  const files = cluster.credentialFiles;
  await view.page.getByRole('button', { name: library, exact: true }).click();
  const shown = view.page.getByText(library === 'ioredis' ? 'new Redis(' : 'createSentinel(');
  const code = (await shown.innerText()).replace('"ca.crt"', JSON.stringify(files?.tls?.caFile));
  const program = `${code}\nconst script = ${JSON.stringify(SCRIPT)};\n${NODE_LOOP}`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd: import.meta.dirname,
    env: { ...process.env, REDIS_PASSWORD: readFileSync(files?.password ?? '', 'utf8') },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    async run(): Promise<unknown> {
      child.stdin.write('\n');
      return (await lines.next()).value;
    },
    [Symbol.dispose]: () => void child.kill(),
  };
}
