import { freeClusterPort, startRedisCluster } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, it } from 'vitest';

import { writeUntilRefused, writtenIn } from './import-writes.ts';
import { Ground, waitForReady } from './running-up.ts';

const SLOTS = [
  [0, 5000],
  [5001, 16_383],
];

it(
  'a Redis Cluster is copied from all of its masters, with all that is written meanwhile',
  { timeout: 180_000 },
  async () => {
    const ground = new Ground(await freeClusterPort());
    await using cluster = await startRedisCluster({ slots: SLOTS });
    const [first, second] = cluster.nodes;
    const source = new Cluster([{ host: first.host, port: first.port }], { lazyConnect: true });
    const target = new Cluster([{ host: '127.0.0.1', port: ground.port }], { lazyConnect: true });
    try {
      await waitForReady(ground.up('--json', '--spare', '0'));
      await Promise.all([source.connect(), target.connect()]);
      const keys = Array.from({ length: 5000 }, (_, i) => `${i}`);
      await Promise.all(keys.map((key) => source.set(key, key, 'PX', 3_600_000 + Number(key))));
      await Promise.all(keys.map((key) => source.hset(`hash:${key}`, 'field', key)));
      const writing = writeUntilRefused(source);
      const words = ['import', 'demo', `redis://${second!.address}`, '--cut-over'];
      const { code, stderr } = await ground.run([...words, '--broker', ground.broker]);
      expect([code, stderr]).toEqual([0, '']);
      const { written, refusal } = await writing;
      expect(refusal).toContain('NOREPLICAS');
      expect(await writtenIn(target)).toEqual(Array.from({ length: written }, (_, i) => i));
      expect(await Promise.all(keys.map((key) => target.get(key)))).toEqual(keys);
      const fields = keys.map((key) => target.hget(`hash:${key}`, 'field'));
      expect(await Promise.all(fields)).toEqual(keys);
      expect(await target.pexpiretime('1')).toBe(await source.pexpiretime('1'));
    } finally {
      source.disconnect();
      target.disconnect();
      await ground.dispose();
    }
  },
);
