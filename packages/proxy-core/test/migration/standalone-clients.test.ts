// Clients of the standalone port must not notice that their database or their keys move.
import { type RawClient, startFaultRelay } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { open, run } from '../plugins/plugin-fixture.ts';
import { MigrationFixture, pollUntil } from './migration-fixture.ts';

const ALL = '0-16383';
const NAMES = Array.from({ length: 600 }, (_, i) => `name${i}`).toSorted();

/** Starts two proxies. `move` migrates all slots from the first to the second. */
async function start(options: ProxyServerOptions = {}) {
  const fixture = await MigrationFixture.start(2, { standaloneAddress: '127.0.0.1:0', ...options });
  onTestFinished(() => fixture.stop());
  // The proxy checks its deadlines several times while it first ends a blocking command.
  let unblockCount = 0;
  const relay = await startFaultRelay({
    target: fixture.redis[0]!,
    intercept: () => (bytes) => ({
      bytes,
      delayMs: bytes.includes('\nUNBLOCK\r') && unblockCount++ === 0 ? 250 : 0,
    }),
  });
  onTestFinished(() => relay.close());
  fixture.addresses[0] = relay.address;
  await fixture.sendMetadata([ALL, null]);
  const connect = async (proxy: number, database: number): Promise<RawClient> => {
    const client = await open(fixture.proxies[proxy]!.standaloneAddress!);
    expect(await run(client, `select ${database}`)).toEqual(['OK']);
    return client;
  };
  const move = async (): Promise<void> => {
    await fixture.sendMetadata([null, null], [{ range: ALL, from: 0, to: 1, epoch: 2 }]);
    await pollUntil(async () => (await fixture.finished(1)).length > 0);
    await fixture.sendMetadata([null, ALL]);
  };
  return { fixture, connect, move };
}

test('scans miss nothing, and can continue on any proxy', async () => {
  const { connect, move } = await start();
  const scans = [];
  for (const database of [0, 1]) {
    const clients = [await connect(0, database), await connect(1, database)];
    const writes = NAMES.flatMap((name) => [
      `set ${name} 1`,
      `hset h ${name} 1`,
      `sadd s ${name}`,
      `zadd z 1 ${name}`,
    ]);
    await run(clients[0]!, ...writes);
    for (const command of ['scan', 'hscan h', 'sscan s', 'zscan z']) {
      const scan = { names: [] as string[], cursor: '0' };
      const next = async (): Promise<void> => {
        clients.reverse();
        const [page = ''] = await run(clients[0]!, `${command} ${scan.cursor} count 100`);
        scan.cursor = /^\[(\d+) /.exec(page)![1]!;
        scan.names.push(...(page.match(/name\d+/g) ?? []));
      };
      for (let i = 0; i < 3; i++) await next();
      expect(new Set(scan.names).size).toBeGreaterThan(250);
      scans.push({ scan, next });
    }
  }
  await move();
  for (const { scan, next } of scans) {
    while (scan.cursor !== '0') await next();
    expect([...new Set(scan.names)].toSorted()).toEqual(NAMES);
  }
});

test('a blocking command may have waited longer than a reply can take, and keeps its deadline', async () => {
  // A reply can take 3 s.
  const { fixture, connect, move } = await start({ failureTimeoutMs: 750, backendTimeoutMs: 600 });
  const [source, destination] = await Promise.all(
    fixture.redis.map(({ address }) => open(address)),
  );
  const reply = run(await connect(0, 1), 'blpop jobs 100');
  await pollUntil(async () =>
    /idle=(?![0-3] )\d+ flags=b /.test(String(await run(source!, 'client list'))),
  );
  await run(destination!, 'monitor');
  await move();
  await run(await connect(1, 1), 'rpush jobs one');
  expect(await reply).toEqual(['[jobs one]']);
  const findTimeout = () =>
    /"blpop" "jobs" "([\d.]+)"/.exec(String(destination!.receivedBytes))?.[1];
  await expect.poll(() => Number(findTimeout())).toBeLessThan(97.5);
});
