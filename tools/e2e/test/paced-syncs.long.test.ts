import { changeSettings, diagnose, getStatus } from '@undermoon/admin';
import type { LocalProxy } from '@undermoon/local-cluster';
import { getReplyText } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { crashHost, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const SHARDS = 6;
const WAIT_MS = 60_000;
/** With 20 MB in 200 keys, a shard takes about a second each to save and to load. */
const redis = { 'rdb-key-save-delay': 6000, 'key-load-delay': 6000, rdbcompression: false };

const running = useCluster(() =>
  startIdleCluster({
    shards: SHARDS,
    serversPerProxy: SHARDS,
    spareProxies: 1,
    settings: { redis },
  }),
);

async function readInfo({ address }: { readonly address: string }): Promise<string> {
  await using client = await RawClient.connect(address);
  return getReplyText(await client.command('INFO')) ?? '';
}

it.each([
  ['is replaced', crashHost],
  [
    'returns empty',
    (proxy: LocalProxy) => Promise.all(proxy.redis.map((server) => server.restart())),
  ],
])(
  'a host that %s takes one full sync per shard, two at a time',
  { timeout: 2 * WAIT_MS },
  async (_, fail) => {
    const cluster = running();
    const [survivor] = cluster.proxies;
    const lost = (await cluster.getMembers()).find((member) => member !== survivor);
    await using client = await RawClient.connect(survivor!.standaloneAddress);
    for (let i = 0; i < 200 * SHARDS; i++)
      await client.command('SETRANGE', `key:${i}`, '100000', 'x');
    await cluster.waitUntilHealthy();
    const sumField = async (name: string): Promise<number> => {
      const infos = await Promise.all(survivor!.redis.map(readInfo));
      return infos.reduce(
        (sum, info) => sum + Number(new RegExp(`${name}:(\\d+)`).exec(info)?.[1]),
        0,
      );
    };
    const syncsBefore = await sumField('sync_full');

    await fail(lost!);
    const messages = new Set<string>();
    let forksMax = 0;
    const isRepaired = async (): Promise<boolean> => {
      forksMax = Math.max(forksMax, await sumField('rdb_bgsave_in_progress'));
      const { problems, clusters } = await getStatus({ broker: cluster.brokerUrl });
      for (const { message } of problems) messages.add(message);
      return clusters[0]?.isHealthy === true;
    };
    await until('the cluster is repaired', isRepaired, { timeoutMs: WAIT_MS });
    expect(forksMax).toBe(2);
    expect((await sumField('sync_full')) - syncsBefore).toBe(SHARDS);
    for (const text of [/is queued for a full sync/, /\(receiving \d/, /\(loading \d+%\)/])
      expect([...messages].join('\n')).toMatch(text);
    expect(await client.command('DBSIZE')).toMatchObject({ value: 200 * SHARDS });
  },
);

it('recommends settings for a new maxmemory until they are stored', async () => {
  const { brokerUrl: broker, name: cluster } = running();
  const findFix = async () =>
    (await diagnose({ broker })).checks
      .flatMap(({ problems }) => problems)
      .find(({ code }) => code === 'SYNC_SETTINGS_UNSUITABLE')?.fix;
  expect(await findFix()).toBeUndefined();
  await changeSettings({ broker, cluster, settings: { maxmemory: '10gb' } });
  await expect
    .poll(findFix)
    .toContain(`config set ${cluster} client-output-buffer-limit 'replica 2560mb 0 0'"`);
  const settings = { 'client-output-buffer-limit': 'replica 2560mb 0 0' };
  await changeSettings({ broker, cluster, settings });
  await expect.poll(findFix).toBeUndefined();
});
