// The other scenarios are in standby-*.long.test.ts.
import { changeKeyPrefixes, setUser } from '@undermoon/admin';
import { demoteCluster, getStandby, promoteStandby, undoDemotion } from '@undermoon/backup';
import { getReplyItems } from '@undermoon/resp';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import { queryNode } from '../src/query-node.ts';
import { startEmptySite, startSite, WAIT } from '../src/standby/site.ts';
import { expectStored } from './prefix-fixture.ts';

it(
  'follows a primary, and switches over without losing a write',
  { timeout: 180_000 },
  async () => {
    const [primary, second] = await Promise.all([
      startSite({ readyPorts: true }),
      startEmptySite(),
    ]);
    const { location } = new MemoryArchive().connect();
    const jobs = Object.fromEntries([1, 2, 3, 4].map((id) => [`jobs:q:${id}`, 'job']));
    await primary.use((client) => client.mset({ a: 'old', b: 'old', ...jobs }));
    await setUser({ ...primary.options, user: 'app', rules: ['on', '>secret', '~*', '+@all'] });
    await expect(demoteCluster(primary.options)).rejects.toThrow('has no running backup');
    await primary.startArchiver(location);
    const first = second.startStandby(location);
    await first.reachNow();
    await expect(second.use((client) => client.get('a'))).rejects.toThrow(
      /^CLUSTERDOWN .* standby/,
    );

    await first.stop();
    await changeKeyPrefixes({ ...primary.options, add: ['jobs:'] });
    await primary.use(async (client) => {
      await client.set('b', 'new');
      await client.select(3);
      await client.set('other', 'database');
    });
    const standby = second.startStandby(location);
    await standby.reachNow();
    await until(
      'the replicas follow',
      async () => {
        // The broker may still have a report from before the first point.
        const { report } = await getStandby(second.options);
        return report?.phase === 'following' && report.missingReplicas === 0;
      },
      WAIT,
    );
    expect(await second.listProblems()).toEqual([
      expect.stringMatching(/^CLUSTER_STANDBY.* behind$/),
    ]);
    await expect(promoteStandby({ ...second.options, timeoutMs: 0 })).rejects.toThrow(
      'final point',
    );

    let acknowledged = 0;
    const writing = primary.use(async (client) => {
      for (;;) acknowledged = await client.incr('counter');
    });
    writing.catch(() => undefined);
    await until('some writes', () => acknowledged > 10, WAIT);
    await demoteCluster(primary.options);
    await expect(primary.use((client) => client.set('a', 'late'))).rejects.toThrow(
      /^READONLY .* demoted/,
    );
    expect(await primary.use((client) => client.get('a'))).toBe('old');
    await using subscriber = await RawClient.connect(primary.addresses[0]!);
    await subscriber.command('SUBSCRIBE', 'news');
    const { readyAddress, sentinelAddress } = primary.local.proxies[0]!;
    const describeEntries = async () => ({
      isReady: await fetch(`http://${readyAddress}`).then(
        ({ ok }) => ok,
        () => false,
      ),
      masters: Math.min(
        1,
        getReplyItems(await queryNode(sentinelAddress, 'SENTINEL', 'MASTERS')).length,
      ),
    });
    expect(await describeEntries()).toEqual({ isReady: true, masters: 1 });
    await promoteStandby(second.options);

    const strings = await second.readStrings();
    expect(strings).toEqual({ a: 'old', b: 'new', counter: expect.any(String) as string, ...jobs });
    await expectStored(second.local, 'jobs:', Object.keys(jobs), () => 'jobs:');
    expect([acknowledged, acknowledged + 1]).toContain(Number(strings['counter']));
    await second.use(async (client) => {
      await client.auth('app', 'secret');
      await client.select(3);
      expect(await client.getset('other', 'written')).toBe('database');
    });
    expect(standby.countLogged('loading a snapshot')).toBe(0);
    await subscriber.closed;
    await using late = await RawClient.connect(primary.addresses[0]!);
    expect(await late.command('GET', 'a')).toMatchObject({
      value: expect.stringMatching(/^CLUSTERDOWN .* taken over/) as string,
    });
    await late.closed;
    await expect
      .poll(describeEntries, { timeout: WAIT.timeoutMs })
      .toEqual({ isReady: false, masters: 0 });
    expect(await primary.listProblems()).toEqual([
      expect.stringMatching(/^USERS_WITHOUT_CONTROL_PASSWORD/),
      expect.stringMatching(/^CLUSTER_DEMOTED.*serves no clients/),
    ]);
    await expect(undoDemotion(primary.options)).rejects.toThrow('has been promoted');

    await second.local.killHost({ key: 'b' });
    expect(await second.use((client) => client.get('b'))).toBe('new');
  },
);
