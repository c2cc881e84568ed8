import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { freeClusterPort, startRedisCluster } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, it } from 'vitest';

import { writeUntilRejected, readWrittenNumbers } from './import-writes.ts';
import { Sandbox } from './running-up.ts';

const CLIENT_OPTIONS = { lazyConnect: true, slotsRefreshTimeout: 30_000 };
const SLOTS = [
  [0, 5000],
  [5001, 16_383],
];

it(
  'imports all masters of a Redis Cluster, including concurrent writes',
  { timeout: 180_000 },
  async () => {
    const sandbox = new Sandbox(await freeClusterPort());
    await using _target = await EmbeddedCluster.start(sandbox.ports);
    await using cluster = await startRedisCluster({ slots: SLOTS });
    const [first, second] = cluster.nodes;
    const source = new Cluster([{ host: first.host, port: first.port }], CLIENT_OPTIONS);
    const target = new Cluster([{ host: '127.0.0.1', port: sandbox.port }], CLIENT_OPTIONS);
    try {
      await Promise.all([source.connect(), target.connect()]);
      const keys = Array.from({ length: 2000 }, (_, i) => `${i}`);
      await Promise.all(keys.map((key) => source.set(key, key, 'PX', 3_600_000 + Number(key))));
      await Promise.all(keys.map((key) => source.hset(`hash:${key}`, 'field', key)));
      const writing = writeUntilRejected(source);
      const args = ['import', 'demo', `redis://${second!.address}`, '--cut-over'];
      const { code, stderr } = await sandbox.run([...args, '--broker', sandbox.broker]);
      expect([code, stderr]).toEqual([
        0,
        expect.stringMatching(/^.*no configuration file\) restarts.*\n$/),
      ]);
      const { written, rejection } = await writing;
      expect(rejection).toContain('NOREPLICAS');
      expect(await readWrittenNumbers(target)).toEqual(
        Array.from({ length: written }, (_, i) => i),
      );
      expect(await Promise.all(keys.map((key) => target.get(key)))).toEqual(keys);
      const fields = keys.map((key) => target.hget(`hash:${key}`, 'field'));
      expect(await Promise.all(fields)).toEqual(keys);
      expect(await target.pexpiretime('1')).toBe(await source.pexpiretime('1'));
    } finally {
      source.disconnect();
      target.disconnect();
      await sandbox.dispose();
    }
  },
);
