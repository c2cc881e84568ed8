import { freeClusterPort, RawClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Ground, waitForReady } from './running-up.ts';

const PORT = await freeClusterPort();
let ground: Ground;
beforeEach(() => {
  ground = new Ground(PORT);
});
afterEach(() => ground.dispose());

it(
  'a tour shows a cluster that grows, loses a host and shrinks, and clients see no error',
  { timeout: 300_000 },
  async () => {
    const { code, stdout } = await ground.up('--tour', '--json').ended;
    const events = stdout
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as { readonly event: string; readonly step?: string });
    expect(events.flatMap(({ step }) => step ?? [])).toEqual(['grow', 'lose-host', 'shrink']);
    expect(events.find(({ event }) => event === 'tour-ended')).toMatchObject({
      errors: 0,
      lost: 0,
      firstError: null,
    });
    expect(events.some(({ event }) => event === 'failover')).toBe(true);
    expect(code).toBe(0);
  },
);

/** Starts a cluster of 8 nodes with keys. `emptyCount` counts the masters of the beginning that have none. */
async function startWithKeys() {
  const { proxies } = await waitForReady(ground.up('--json', '--spare', '0', '--nodes', '8'));
  const cluster = new Cluster([{ host: '127.0.0.1', port: ground.port }]);
  await Promise.all(Array.from({ length: 1000 }, (_, i) => cluster.set(`key:${i}`, i)));
  cluster.disconnect();
  const emptyCount = async (): Promise<number> => {
    const sizes = await Promise.all(
      proxies.map(async ({ redis: [master] }) => {
        await using client = await RawClient.connect(master?.address ?? '');
        const size = await client.command('DBSIZE');
        return size.type === 'integer' ? size.value : null;
      }),
    );
    return sizes.filter((size) => size === 0).length;
  };
  const scale = ['cluster', 'scale', 'demo', '--nodes', '4', '--broker', ground.broker];
  return { proxies, scale, emptyCount };
}

it('a cluster that is made smaller gives its proxies back, with empty servers', async () => {
  const { scale, emptyCount } = await startWithKeys();
  const end = await ground.run(scale);
  expect(end).toMatchObject({ code: 0, stderr: '' });
  expect(end.stdout).toMatch(
    / keys left\nthe nodes without slots are free; cluster demo has 4 nodes\n$/,
  );
  expect(await emptyCount()).toBe(2);
}, 120_000);

it('so does one whose command was interrupted and is run again', async () => {
  const { proxies, scale, emptyCount } = await startWithKeys();
  const first = ground.start(scale);
  await expect.poll(() => first.stdout, { interval: 10 }).toContain(' keys left\n');
  first.kill('SIGINT');
  expect(await first.ended).toMatchObject({
    code: 1,
    stderr:
      'undermoon: the nodes without slots are not free yet: "undermoon cluster scale demo --nodes 4" goes on\n',
  });
  // The same command goes on, and waits for a server that stalls.
  const second = ground.start([...scale, '--json']);
  await second.firstLine;
  await using leaving = await RawClient.connect(proxies[3]?.redis[0]?.address ?? '');
  await leaving.command('CLIENT', 'PAUSE', '2000', 'ALL');
  const end = await second.ended;
  expect(end).toMatchObject({ code: 0, stderr: '' });
  expect(end.stdout.split('\n').slice(-4, -1)).toEqual([
    '{"removedFrom":"demo","keysLeft":0}',
    '{"scaled":"demo","nodeNumber":4,"migrations":0}',
    '{"event":"done","cluster":"demo"}',
  ]);
  expect(await emptyCount()).toBe(2);
}, 120_000);
