// The tests mostly wait, so they run concurrently.
import { parseProxyReport } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { until } from '@undermoon/testkit';
import { test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { HALVES, replyToString, startStandalonePair } from './standalone-fixture.ts';

const WAIT = { timeoutMs: 30_000 };
const [FIRST_HALF_KEY, SECOND_HALF_KEY] = ['b', 'a'];

test.concurrent.for([1, 2])(
  'reports a frozen server, but no blocked client, with %i threads',
  async (threads, { expect, onTestFinished }) => {
    const fixture = await startFixture(HALVES, { threads });
    const { proxy, redis } = fixture;
    onTestFinished(() => fixture.stop());
    const [healthy, frozen] = [redis[0]!, redis[1]!];
    await using blocked = await fixture.connect();
    await blocked.send(encodeCommand(['BLPOP', FIRST_HALF_KEY, '0']));
    await using client = await fixture.connect();
    await client.command('GET', SECOND_HALF_KEY);
    await frozen.kill('SIGSTOP');
    const reply = client.command('GET', SECOND_HALF_KEY);
    await until(
      'the wait is a problem',
      () => proxy.stats().waits.some((wait) => wait.isProblem),
      WAIT,
    );
    await frozen.kill('SIGCONT');
    await reply;
    await until('the wait is over', () => proxy.stats().waits[0]?.oldestMs === 0, WAIT);

    await setCluster(
      proxy,
      [
        [healthy.address, HALVES[0]],
        [frozen.address, HALVES[1]],
      ],
      { epoch: 2 },
    );
    expect(parseProxyReport(replyToString(await client.command('UMCTL', 'REPORT')))).toMatchObject({
      value: { waits: [{ backend: frozen.address, stallCount: 1 }] },
    });
    await setCluster(proxy, [[healthy.address, ALL_SLOTS]], { epoch: 3 });
    await until('new routes clear the waits', () => proxy.stats().waits.length === 0, WAIT);
  },
);

test.concurrent('reports a forwarded command on both proxies', async ({
  expect,
  onTestFinished,
}) => {
  const fixture = await startStandalonePair();
  const { proxies, redis } = fixture;
  onTestFinished(() => fixture.stop());
  await using client = await fixture.connect(0);
  await client.command('GET', SECOND_HALF_KEY);
  await redis[1]!.kill('SIGSTOP');
  await client.send(encodeCommand(['GET', SECOND_HALF_KEY]));
  const list = () => proxies.flatMap((proxy) => proxy.stats().waits.map(({ backend }) => backend));
  await until('both proxies wait', () => list().length === 2, WAIT);
  await redis[1]!.kill('SIGCONT');
  expect(list()).toEqual([proxies[1]!.address, redis[1]!.address]);
});
