import { metaStoreToJson } from '@undermoon/broker-api';
import { REPORTER_HEADER } from '@undermoon/broker-api/internal';
import { expect, it } from 'vitest';
import { startBroker, TestClock } from '../../test/http-fixture.ts';
import { storeWithShards } from '../../test/shard-fixture.ts';
import { buildSyncRequest, DEMO, listDemoShards, proxyAt } from '../../test/store-fixture.ts';
import { isPromoting } from '../core/state/shard-record.ts';

const POLL = { interval: 5, timeout: 5000 };

/** Starts a broker whose proxy 1 has three masters. Its deadlines expire only through `time`. */
async function start() {
  const store = storeWithShards(
    [3, 3],
    Array.from({ length: 3 }, () => [1, 2]),
  );
  const time = { ms: 0 };
  const clock = Object.assign(new TestClock(), { monotonicMs: () => time.ms });
  const { broker, client, ask } = await startBroker({ clock });
  await ask('PUT', '/api/v3/metadata', metaStoreToJson(store.state));
  await ask('GET', '/api/v3/failures', undefined, { [REPORTER_HEADER]: 'coordinator' });
  const listShards = () => listDemoShards(broker.state());
  const report = (behind = -1) => {
    const requests = listShards().map((shard, i) =>
      buildSyncRequest(shard, i === behind ? 'mark-out-of-sync' : 'mark-in-sync'),
    );
    return client.call('syncShards', { body: { requests } });
  };
  await report();
  const getProgress = () => ({
    away: listShards().filter(({ masterProxy }) => masterProxy !== proxyAt(1)).length,
    promoting: listShards().filter(isPromoting).length,
    isDrained: broker.state().proxies.get(proxyAt(1))?.isDrained,
  });
  return { client, time, report, getProgress };
}

it('moves the next master only after the previous one has taken over', async () => {
  const { client, report, getProgress } = await start();
  const drained = client.drainProxy(proxyAt(1));
  for (const away of [1, 2, 3]) {
    await expect.poll(getProgress, POLL).toEqual({ away, promoting: 1, isDrained: away === 3 });
    await report();
  }
  await drained;
  await client.undrainProxy(proxyAt(1));
  const balanced = client.balanceCluster(DEMO);
  for (const away of [2, 1, 0]) {
    await expect.poll(getProgress, POLL).toMatchObject({ away, promoting: 1 });
    await report();
  }
  await balanced;
});

it('moves the remaining masters together if a switchover stalls', async () => {
  const { client, time, getProgress } = await start();
  const drained = client.drainProxy(proxyAt(1));
  await expect.poll(getProgress, POLL).toMatchObject({ away: 1 });
  time.ms += 5000;
  await drained;
  expect(getProgress()).toEqual({ away: 3, promoting: 3, isDrained: true });
  await expect(client.waitUntilDrained(proxyAt(1), { timeoutMs: 0 })).rejects.toMatchObject({
    code: 'DRAIN_TIMEOUT',
    reason: 'taking-over',
  });
});

it('continues a drain after a replica has briefly fallen behind', async () => {
  const { client, report, getProgress } = await start();
  const drained = client.drainProxy(proxyAt(1));
  await expect.poll(getProgress, POLL).toMatchObject({ away: 1 });
  await report(2);
  const readAudit = async () =>
    JSON.stringify(await client.call('audit', { query: { limit: 10 } }));
  await expect.poll(readAudit, POLL).toContain('PROXY_NOT_SYNC');
  for (const away of [2, 3]) {
    await report();
    await expect.poll(getProgress, POLL).toMatchObject({ away });
  }
  await drained;
});

it('undoes a drain that is still moving masters', async () => {
  const { client, report, getProgress } = await start();
  const drained = client.drainProxy(proxyAt(1));
  await expect.poll(getProgress, POLL).toMatchObject({ away: 1 });
  const undrained = client.undrainProxy(proxyAt(1));
  for (const away of [2, 3]) {
    await report();
    await expect.poll(getProgress, POLL).toMatchObject({ away });
  }
  await Promise.all([drained, undrained]);
  expect(getProgress().isDrained).toBe(false);
});
