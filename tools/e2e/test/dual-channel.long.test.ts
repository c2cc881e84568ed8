import { diagnose } from '@undermoon/admin';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { findValkey, RawClient, until } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
const KEYS = 300;
/** A snapshot takes about two seconds each to save and to load. */
const redis = {
  'dual-channel-replication-enabled': true,
  'rdb-key-save-delay': 6000,
  'key-load-delay': 6000,
};

describe.skipIf(findValkey() === null)('dual-channel replication', { timeout: 120_000 }, () => {
  const running = useCluster(() =>
    startIdleCluster({ shards: 1, engine: findValkey()!, settings: { redis } }),
  );

  async function listServers() {
    const servers = running().proxies.flatMap((proxy) => proxy.redis);
    await using first = await RawClient.connect(servers[0]!.address);
    const isMaster = getReplyText(getReplyItems(await first.command('ROLE'))[0]) === 'master';
    const [master, replica] = isMaster ? servers : servers.toReversed();
    return { master: master!, replica: replica! };
  }

  it('needs one full sync while clients write', async () => {
    const { master, replica } = await listServers();
    await using client = await RawClient.connect(running().proxies[0]!.standaloneAddress);
    for (let i = 0; i < KEYS; i++) await client.command('SETRANGE', `key:${i}`, '100000', 'x');
    await using onMaster = await RawClient.connect(master.address);
    await onMaster.command('CONFIG', 'RESETSTAT');
    await replica.restart();
    await using onReplica = await RawClient.connect(replica.address);
    const hasSynced = async (): Promise<boolean> => {
      await client.command('INCR', 'count');
      const info = getReplyText(await onReplica.command('INFO', 'replication')) ?? '';
      return info.includes('master_link_status:up');
    };
    await until('the replica has synced', hasSynced, WAIT);
    await running().waitUntilHealthy();
    expect(getReplyText(await onMaster.command('INFO', 'all'))).toMatch(/^cmdstat_sync:calls=1,/m);
    expect(await onReplica.command('GET', 'count')).toEqual(await client.command('GET', 'count'));
  });

  it('is explained by doctor if the master denies SYNC', async () => {
    const cluster = running();
    const { master, replica } = await listServers();
    await using onMaster = await RawClient.connect(master.address);
    await onMaster.command('ACL', 'SETUSER', 'admin', 'on', '>admin', '+@all');
    await onMaster.command('AUTH', 'admin', 'admin');
    // The proxy can then create no user for the replica, which uses its own login.
    await onMaster.command('ACL', 'SETUSER', 'default', '-sync', '-acl|setuser');
    const findProblem = async () =>
      (await diagnose(cluster.adminOptions)).checks
        .flatMap(({ problems }) => problems)
        .find(({ code }) => code === 'FULL_SYNC_FAILING');
    await replica.restart();
    const fix = 'ACL SETUSER default +psync +sync +replconf +ping';
    expect(await until('doctor names the cause', findProblem, WAIT)).toMatchObject({
      severity: 'warning',
      message: `Redis replica ${replica.address} cannot sync: ${master.address} denies the command SYNC, which dual-channel replication needs, to the user default`,
      fix: `Run "${fix}" on ${master.address}`,
    });
    await onMaster.command(...fix.split(' '));
    await cluster.waitUntilHealthy();
    expect(await findProblem()).toBeUndefined();
  });
});
