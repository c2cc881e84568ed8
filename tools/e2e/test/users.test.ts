import { deleteUser, getStatus, setUser } from '@undermoon/admin';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { RawClient, slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;
const KEY = `app:{${slotTags()[0]}}`;

// Two spares for scaling, and one for the failover.
const running = useCluster(() => EmbeddedCluster.start({ spareProxies: 3 }));

/** Sends commands over a new connection, and returns each reply as text. */
async function send(address: string, ...lines: readonly string[]): Promise<string[]> {
  await using client = await RawClient.connect(address);
  const replies: string[] = [];
  for (const line of lines) {
    const reply = await client.command(...line.split(' '));
    replies.push('value' in reply ? String(reply.value) : reply.type);
  }
  return replies;
}

async function listMembers(): Promise<string[]> {
  return (await running().getMembers()).map(({ address }) => address);
}

/** Waits for a healthy cluster, then checks that every proxy confines `app` and knows no `revoked`. */
async function expectUsersInForce(proxyCount: number): Promise<void> {
  await untilHealthy(running(), WAIT_MS);
  const members = await listMembers();
  expect(members).toHaveLength(proxyCount);
  for (const address of members) {
    expect(
      await send(address, 'AUTH revoked secret', 'AUTH app secret', `EXISTS ${KEY}`, 'GET other'),
    ).toEqual([
      expect.stringMatching(/^WRONGPASS/),
      'OK',
      expect.stringMatching(/^(?:0|MOVED)/),
      expect.stringMatching(/^NOPERM/),
    ]);
  }
}

it(
  'users that are set at any proxy are in force on all, after a restart, scaling and a failover',
  { timeout: 300_000 },
  async () => {
    const cluster = running();
    const admin = { broker: cluster.brokerUrl, cluster: 'demo', timeoutMs: WAIT_MS };
    const [first, second] = await cluster.getMembers();

    // Concurrent changes at two proxies and at the broker.
    const [one, two, three] = await Promise.all([
      send(first!.address, 'ACL SETUSER app on >secret'),
      send(second!.address, 'ACL SETUSER app ~app:* +@read'),
      setUser({ ...admin, user: 'revoked', rules: ['on', '>secret'] }),
    ]);
    expect([one, two, three.pending]).toEqual([['OK'], ['OK'], []]);
    expect(await send(second!.address, 'AUTH revoked secret')).toEqual(['OK']);
    expect(await deleteUser({ ...admin, user: 'revoked' })).toEqual({ pending: [] });
    await expectUsersInForce(2);
    expect((await cluster.brokerClient.users(cluster.name)).version).toBe(4);
    const { problems: warnings } = await getStatus({ broker: cluster.brokerUrl });
    expect(warnings.map(({ code }) => code)).toContain('USERS_WITHOUT_CONTROL_PASSWORD');

    await cluster.startProxy(first!);
    await expectUsersInForce(2);

    await cluster.scale({ shards: 4 });
    await expectUsersInForce(4);

    await cluster.enableFailover();
    const [victim] = await cluster.getMembers();
    await cluster.killHost(victim!);
    await until('a replacement', async () => !(await listMembers()).includes(victim!.address), {
      timeoutMs: WAIT_MS,
    });
    await expectUsersInForce(4);
  },
);
