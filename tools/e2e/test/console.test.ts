// The console's API on a running cluster with TLS and passwords. Its access rules are tested in console-access.test.ts.
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { json } from 'node:stream/consumers';

import type * as Api from '@undermoon/console/api-types';
import { startCluster } from '@undermoon/local-cluster';
import { findEngine, keySlot, until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { useCluster } from './use-cluster.ts';

const TIMEOUT = { timeout: 120_000 };
const WAIT = { timeoutMs: 60_000 };
const HOT_KEY = 'hot:<b>';

const running = useCluster(() =>
  startCluster({
    secure: true,
    spareProxies: 2,
    engine: findEngine().path,
  }),
);

function call<T>(url: string, body?: unknown): Promise<T> {
  const { brokerUrl, credentialFiles } = running();
  const options = {
    method: body === undefined ? 'GET' : 'POST',
    ca: readFileSync(credentialFiles!.tls!.caFile),
    headers: {
      authorization: `Bearer ${readFileSync(credentialFiles!.brokerToken, 'utf8').trim()}`,
    },
  };
  return new Promise((resolve, reject) => {
    request(`${brokerUrl}/api/${url}`, options, (response) => resolve(json(response) as Promise<T>))
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

/** Polls a view until it meets a condition. Until the first data has been collected, the response is an error. */
function waitFor<T extends object>(url: string, isDone: (view: T) => unknown): Promise<T> {
  const probe = async () => {
    const view = await call<T>(url);
    return !('error' in view) && Boolean(isDone(view)) && view;
  };
  return until(`${url}: ${String(isDone)}`, probe, WAIT);
}

async function start(action: Api.Action): Promise<Api.Preview> {
  const preview = await call<Api.Preview>('previews', action);
  const confirmation = { previewId: preview.id, confirmText: preview.confirmText ?? undefined };
  expect(await call('operations', confirmation), JSON.stringify(preview)).toMatchObject({
    state: 'running',
  });
  return preview;
}

async function expectSuccess(): Promise<void> {
  const { operations } = await waitFor<Api.Overview>(
    'overview',
    (view) => view.operations[0]!.state !== 'running',
  );
  expect(operations[0]).toMatchObject({ state: 'succeeded', actor: 'bootstrap' });
}

it('shows traffic, keys and heat, and follows a scale-out', TIMEOUT, async () => {
  const client = new Cluster(running().seeds, { redisOptions: running().clientOptions });
  onTestFinished(() => client.disconnect());
  await client.set(HOT_KEY, 'x'.repeat(10_000));
  const load = setInterval(() => {
    for (let count = 0; count < 20; count++) client.strlen(HOT_KEY).catch(() => undefined);
  }, 20);
  onTestFinished(() => clearInterval(load));

  const before = await waitFor<Api.ClusterView>(
    'clusters/demo',
    ({ summary, shards }) =>
      summary.opsPerSecond! > 0 &&
      summary.keys === 1 &&
      shards.every(({ health }) => health === 'ok'),
  );
  expect(before.shards.map(({ slots }) => slots)).toEqual(['0-8191', '8192-16383']);
  await waitFor<Api.Overview>('overview', ({ proxies }) => proxies.spare === 2);
  const keys = await waitFor<Api.KeysView>(
    'clusters/demo/keys',
    (view) => view.hotKeys.length > 0 && view.bigKeys.length > 0,
  );
  const slot = keySlot(HOT_KEY);
  const key = { key: HOT_KEY, slot, shard: slot < 8192 ? 1 : 2 };
  expect(keys).toMatchObject({ hotKeys: [key], bigKeys: [key], prefixes: [{ name: 'hot:' }] });
  await waitFor<Api.SlowLog>('clusters/demo/slowlog', ({ notices }) => notices.length === 0);

  const setSpeed = (bytesPerSecond: number) =>
    running().brokerClient.changeClusterConfig('demo', {
      migration_fixed_bytes_per_second: `${bytesPerSecond}`,
    });
  await Promise.all(Array.from({ length: 500 }, (_, n) => client.set(`k${n}`, 'x'.repeat(10_000))));
  await setSpeed(1000);
  const preview = await start({ kind: 'scale', cluster: 'demo', shards: 4, replicas: 1 });
  expect(preview.summary).toBe(
    'Scale cluster demo to 4 shards with 1 replica each, and migrate 8192 slots.',
  );
  await waitFor<Api.ClusterView>('clusters/demo', ({ summary }) => summary.migration);
  await start({ kind: 'pause', cluster: 'demo' });
  await waitFor<Api.Overview>('overview', ({ operations }) => operations[1]!.message === 'Paused.');
  await setSpeed(0);
  await start({ kind: 'resume', cluster: 'demo' });
  await waitFor<Api.Overview>('overview', ({ operations }) => operations[2]!.state === 'succeeded');
  await expectSuccess();
  await waitFor<Api.ClusterView>(
    'clusters/demo',
    ({ summary }) => summary.shardCount === 4 && summary.migration === null,
  );
  await expect(client.lpush(HOT_KEY, 'x')).rejects.toThrow('WRONGTYPE');
  await waitFor<Api.History>(
    'clusters/demo/history?range=24h',
    ({ total, errors }) =>
      [total.opsPerSecond, total.hitRate, total.connections].every((each) => each.some(Boolean)) &&
      errors.some(({ type, sample }) => type === 'WRONGTYPE' && sample === 'lpush'),
  );
  await waitFor<Api.SlotHeat>('clusters/demo/heat', ({ rows, slotsPerBucket }) =>
    rows.some((row) => row[Math.floor(slot / slotsPerBucket)]! > 0),
  );
});
