// A proxy runs out of file descriptors. Its coordinators stay connected, but new clients are turned away.
import { execFile } from 'node:child_process';
import process from 'node:process';
import { promisify } from 'node:util';
import { getReplyText } from '@undermoon/resp';
import { slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument, findMaster, requestBroker } from '../src/broker-http.ts';
import { untilHealthy } from '../src/cluster-state.ts';
import { queryNode, queryText } from '../src/query-node.ts';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const TIMEOUT_MS = 60_000;

const running = useCluster(() => startIdleCluster({ spareProxies: 0 }));

it.skipIf(process.platform !== 'linux')(
  'switches the masters of a proxy without file descriptors over, and records why',
  { timeout: 2 * TIMEOUT_MS },
  async () => {
    const cluster = running();
    const victim = getProxy(
      cluster,
      findMaster(await untilHealthy(cluster, TIMEOUT_MS), 0)?.proxy_address,
    );
    const key = `{${slotTags()[0]}}key`;
    expect(await queryText(victim.address, 'SET', key, 'kept')).toBe('OK');
    await promisify(execFile)('prlimit', [`--pid=${victim.pid}`, '--nofile=3']);

    const isServedElsewhere = async (): Promise<boolean> => {
      const owner =
        findMaster(await clusterDocument(cluster.brokerUrl, 'demo'), 0)?.proxy_address ??
        victim.address;
      return (
        owner !== victim.address && getReplyText(await queryNode(owner, 'GET', key)) === 'kept'
      );
    };
    await until('another proxy serves the key', isServedElsewhere, { timeoutMs: TIMEOUT_MS });
    const timeline = (await requestBroker(cluster.brokerUrl, 'GET', '/events')).text;
    expect(timeline).toContain(
      `port ${victim.address}: it is out of file descriptors (its open file limit is 3)`,
    );
    expect(timeline).toContain('proxy-evacuated');
  },
);
