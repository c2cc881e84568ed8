import type { ResourceCheck } from '@undermoon/broker-api/client';
import { describe, expect, it } from 'vitest';

import { address, DEMO, healthyCluster } from '../../test/snapshots.ts';
import { addLastCopyRisks } from './host-risks.ts';
import type { NodeStatus, ProxyStatus } from './snapshot.ts';

const HOSTS = new Map([1, 2, 3].map((n) => [address(`h:${n}`), `host-${n}`]));
const NO_RISKS: ResourceCheck = { hostsCannotFail: [], clusters: [] };

/** Checks a healthy cluster after changing its second proxy and that proxy's Redis servers. */
function checkWith(
  change: Partial<ProxyStatus>,
  node: Partial<NodeStatus> = {},
  known: ResourceCheck = NO_RISKS,
): ResourceCheck {
  const cluster = healthyCluster();
  const proxies = cluster.proxies.map((proxy, index) =>
    index === 1
      ? { ...proxy, ...change, nodes: proxy.nodes.map((old) => ({ ...old, ...node })) }
      : proxy,
  );
  return addLastCopyRisks(known, { ...cluster, proxies }, HOSTS);
}

const FIRST_IS_LAST = {
  hostsCannotFail: ['host-1'],
  clusters: [{ name: DEMO, hosts: [{ host: 'host-1', reason: 'LAST_COPY' }] }],
};

describe('addLastCopyRisks', () => {
  it('adds nothing for a healthy cluster', () => {
    expect(checkWith({})).toEqual(NO_RISKS);
    expect(checkWith({ isDrained: true })).toEqual(NO_RISKS);
  });

  it.each([
    ['Redis servers are unreachable', {}, { replication: null }],
    [
      'Redis servers of a drained proxy are unreachable',
      { isDrained: true },
      { replication: null },
    ],
    ['proxy is unreachable', { epoch: null }, {}],
  ])('reports the other host when the %s', (_, proxy, node) => {
    expect(checkWith(proxy, node)).toEqual(FIRST_IS_LAST);
  });

  it('reports the host of a master whose replica is out of sync', () => {
    expect(checkWith({}, { isOutOfSync: true })).toEqual(FIRST_IS_LAST);
  });

  it('keeps the risks that the broker reports, but prefers LAST_COPY', () => {
    const reason = 'NO_REPLACEMENT';
    const known: ResourceCheck = {
      hostsCannotFail: ['host-1', 'host-2'],
      clusters: [
        {
          name: DEMO,
          hosts: [
            { host: 'host-1', reason },
            { host: 'host-2', reason },
          ],
        },
      ],
    };
    expect(checkWith({}, {}, known)).toEqual(known);
    expect(checkWith({ epoch: null }, {}, known).clusters[0]?.hosts).toEqual([
      { host: 'host-1', reason: 'LAST_COPY' },
      { host: 'host-2', reason },
    ]);
  });
});
