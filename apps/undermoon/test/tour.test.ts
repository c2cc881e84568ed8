import { freeClusterPort, RawClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Sandbox } from './running-up.ts';

const PORT = await freeClusterPort();
let sandbox: Sandbox;
beforeEach(() => {
  sandbox = new Sandbox(PORT);
});
afterEach(() => sandbox.dispose());

it(
  'scales out, kills a host and scales in without client errors',
  { timeout: 300_000 },
  async ({ onTestFailed }) => {
    const tour = sandbox.up('--tour', '--json');
    onTestFailed(() => console.error(`stdout:\n${tour.stdout}\nstderr:\n${tour.stderr}`));
    const { code, stdout } = await tour.ended;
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

/** Starts an 8-node cluster with keys. `emptyCount` counts the original masters that have no keys. */
async function startWithKeys() {
  const { proxies } = await sandbox.startCluster({ nodes: 8 });
  const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
  await Promise.all(Array.from({ length: 1000 }, (_, i) => cluster.set(`key:${i}`, i)));
  cluster.disconnect();
  const emptyCount = async (): Promise<number> => {
    const sizes = await Promise.all(
      proxies.map(async ({ redis: [master] }) => {
        await using client = await RawClient.connect(master.address);
        const size = await client.command('DBSIZE');
        return size.type === 'integer' ? size.value : null;
      }),
    );
    return sizes.filter((size) => size === 0).length;
  };
  const scale = ['cluster', 'scale', 'demo', '--nodes', '4', '--broker', sandbox.broker];
  return { proxies, scale, emptyCount };
}

it('releases proxies with empty Redis servers after a scale-in', async () => {
  const { scale, emptyCount } = await startWithKeys();
  const end = await sandbox.run(scale);
  expect(end).toMatchObject({ code: 0, stderr: '' });
  expect(end.stdout).toMatch(
    / keys left\nremoved the nodes without slots; cluster demo has 4 nodes\n$/,
  );
  expect(await emptyCount()).toBe(2);
}, 120_000);

it('finishes an interrupted scale-in when the command is repeated', async () => {
  const { proxies, scale, emptyCount } = await startWithKeys();
  const first = sandbox.start(scale);
  await expect.poll(() => first.stdout, { interval: 10 }).toContain(' keys left\n');
  first.kill('SIGINT');
  expect(await first.ended).toMatchObject({
    code: 1,
    stderr:
      'undermoon: the nodes without slots have not been removed yet. To continue, run "undermoon cluster scale demo --nodes 4"\n',
  });
  // The repeated command resumes, and waits for a stalled server.
  const second = sandbox.start([...scale, '--json']);
  await second.firstLine;
  await using leaving = await RawClient.connect(proxies[3]?.redis[0].address ?? '');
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
