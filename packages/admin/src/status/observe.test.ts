import { encodeProxyReport, parseProxyReport } from '@undermoon/cluster-meta';
import { startRedis } from '@undermoon/testkit';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { withProbe } from '../node-probe.ts';
import { address } from '../../test/snapshots.ts';
import { observeServer } from './observe.ts';

it('accepts a report only if its certificate expiry is a valid date', () => {
  const isAccepted = (certificateExpiresAt: number): boolean => {
    const proxy = { cluster: null, desiredEpoch: 1, nodes: [] };
    return parseProxyReport(encodeProxyReport(createReport(proxy, { certificateExpiresAt }))).ok;
  };
  expect([1.8e9, 1e13].map(isAccepted)).toEqual([true, false]);
});

it('finds the setting because of which a server rejects writes or connections', async () => {
  await using redis = await startRedis();
  const server = address(redis.address);
  await withProbe(server, null, async (probe) => {
    expect(await observeServer(probe)).not.toHaveProperty('limitedBy');
    await probe.query('CONFIG', 'SET', 'min-replicas-to-write', '1');
    expect(await observeServer(probe)).toMatchObject({ limitedBy: 'min-replicas-to-write' });
    await probe.query('CONFIG', 'SET', 'maxclients', '1');
    for (const credentials of [null, { username: 'default', password: 'secret' }]) {
      const observation = await withProbe(server, { credentials, tls: null }, observeServer);
      expect(observation).toMatchObject({ limitedBy: 'maxclients' });
    }
  });
});
