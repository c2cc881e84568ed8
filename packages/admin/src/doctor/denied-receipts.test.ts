import type { NodeAddress } from '@undermoon/cluster-meta';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { address, healthyCluster } from '../../test/snapshots.ts';
import { findDeniedReceipts } from './denied-receipts.ts';
import { runChecks } from './diagnose.ts';

const FIX = 'ACL SETUSER proxy +spublish +ssubscribe &__undermoon_*';

async function startServer(): Promise<NodeAddress> {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  return address(redis.address);
}

it.each([
  ['resetchannels', '__undermoon_1', true],
  ['-@pubsub', '__undermoon_1', true],
  ['-spublish', '__undermoon_1', false],
  ['resetchannels', 'news', false],
])(
  'with the rule %s and messages to %s, receipts are denied: %s',
  async (rule, channel, isDenied) => {
    const [master, replica] = await Promise.all([startServer(), startServer()]);
    await using client = await RawClient.connect(replica);
    await client.command('ACL', 'SETUSER', 'proxy', 'on', '>secret', '+@all', '&*', rule);
    await client.command('AUTH', 'proxy', 'secret');
    for (const command of ['SPUBLISH', 'PUBLISH']) await client.command(command, channel, '');
    const snapshot = healthyCluster();
    const [proxy] = snapshot.proxies;
    const nodes = [
      { ...proxy!.nodes[0]!, address: master, role: 'master', peers: [replica] },
      { ...proxy!.nodes[0]!, address: replica, role: 'replica', peers: [master] },
    ] as const;
    const faults = await findDeniedReceipts(
      { ...snapshot, proxies: [{ ...proxy!, nodes }] },
      { credentials: null, tls: null },
    );
    const { checks } = runChecks(snapshot, undefined, undefined, faults);
    const problems = checks
      .flatMap((check) => check.problems)
      .filter(({ code }) => code === 'RECEIPTS_DENIED');
    expect(problems).toMatchObject(
      (isDenied ? [replica] : []).map((subject) => ({
        subject,
        severity: 'warning',
        fix: expect.stringContaining(FIX) as string,
      })),
    );
  },
);
