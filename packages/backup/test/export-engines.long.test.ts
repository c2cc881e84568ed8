import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';

import { findRedis7, findRedis8, findValkey } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';

import { exportBackup } from '../src/index.ts';
import { loadExport, recordArchive, replaceTime } from './recorded-archive.ts';

const ENGINES = { redis7: findRedis7(), redis8: findRedis8(), valkey: findValkey() };
const LIBRARY = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";
const DAY_MS = 86_400_000;
/** Recorded as a time in the future, and then moved into the past. */
const SOON = 4_000_000_000_123;
const LATER = 4_100_000_000_000;
const PAST = Date.now() - DAY_MS;
const edit = replaceTime(SOON, PAST);

describe.for(Object.entries(ENGINES))('on %s', { timeout: 120_000 }, ([name, found]) => {
  const engine = found!;

  it.skipIf(found === null)('exports a file that a plain server loads', async () => {
    const [large, binary] = [randomBytes(3 << 20), Buffer.alloc(100, 0xfe)];
    const options = await recordArchive(
      [
        {
          snapshot: [
            ['FUNCTION', 'LOAD', LIBRARY],
            ['SET', binary, large],
            'RPUSH list a',
            `SET kept 1 PXAT ${SOON}`,
            'SET 123 number',
          ],
          log: [
            'RPUSH list b',
            'INCR kept',
            'PERSIST kept',
            'WAIT 1 1',
            `SET expired 1 PXAT ${SOON}`,
            'XADD stream 1-1 a b',
            'SET undermoon:reading:1 1',
            'SELECT 3',
            'SADD set a',
            'SELECT 4',
            `SET ttl 1 PXAT ${LATER}`,
            'SELECT 15',
            'SET undermoon:commit 1',
          ],
          edit,
        },
      ],
      { engine, time: PAST - DAY_MS },
    );
    expect(await exportBackup(options)).toMatchObject({ keys: 7, expiredKeys: 1 });
    expect(readdirSync(options.tempDir)).toEqual(['dump.rdb']);
    expect(statSync(options.file).mode & 0o777).toBe(0o600);
    // A server verifies every checksum but zero.
    expect(readFileSync(options.file).subarray(-8)).not.toEqual(Buffer.alloc(8));
    const client = await loadExport(options);
    expect((await client.getBuffer(binary))?.equals(large)).toBe(true);
    const replies = await client
      .pipeline()
      .mget('kept', '123')
      .lrange('list', 0, -1)
      .xlen('stream')
      .fcall('answer', 0)
      .select(3)
      .smembers('set')
      .select(4)
      .pexpiretime('ttl')
      .exec();
    expect(replies?.map(([, reply]) => reply)).toEqual([
      ['2', 'number'],
      ['a', 'b'],
      1,
      42,
      'OK',
      ['a'],
      'OK',
      LATER,
    ]);
  });

  if (name === 'redis7') return;
  it.skipIf(found === null).for([1, 100])(
    'keeps hash fields whose TTL was changed in time (values of %i bytes)',
    async (size) => {
      const changes = [
        ['hpersist $ FIELDS 1 f', '1', -1],
        ['HGETEX $ PERSIST FIELDS 1 f', '1', -1],
        [`HGETEX $ PXAT ${LATER} FIELDS 1 f`, '1', LATER],
        [`HPEXPIREAT $ ${LATER} GT FIELDS 1 f`, '1', LATER],
        [`HPEXPIREAT $ ${LATER} XX FIELDS 1 f`, '1', LATER],
        [`HSETEX $ FXX PXAT ${LATER} FIELDS 1 f 2`, '2', LATER],
        ['HSETEX $ FXX KEEPTTL FIELDS 1 f 2;HPERSIST $ FIELDS 1 f', '2', -1],
        ['HSETEX $ KEEPTTL FIELDS 1 f 2', null, -2],
        ['HINCRBY $ f 1', null, -2],
        ['HINCRBY $ f 1;HPERSIST $ FIELDS 1 f', '2', -1],
        ['HINCRBYFLOAT $ f 1;HPERSIST $ FIELDS 1 f', '2', -1],
        ['COPY $ copy;RENAME copy $;HPERSIST $ FIELDS 1 f', '1', -1],
        ['HSET $ f 2', '2', -1],
      ] as const;
      const padding = 'x'.repeat(size);
      const setups = {
        snapshot: `HSET $ f 1 pad ${padding};HPEXPIREAT $ ${SOON} FIELDS 2 f pad`,
        log: `HSET $ f 1 pad ${padding};HPEXPIREAT $ ${SOON} FIELDS 1 f`,
        setex: `HSETEX $ PXAT ${SOON} FIELDS 2 f 1 pad ${padding}`,
      };
      const cases = Object.entries(setups).flatMap(([kind, setup]) =>
        changes.map(([change, ...expected], i) => ({
          kind,
          key: `${kind}:${i}`,
          setup,
          change,
          expected,
        })),
      );
      const [snapshot, log] = [['CONFIG SET rdbcompression no'], [] as string[]];
      for (const { kind, key, setup, change } of cases) {
        (kind === 'snapshot' ? snapshot : log).push(...setup.replaceAll('$', key).split(';'));
        log.push(...change.replaceAll('$', key).split(';'));
      }
      const options = await recordArchive([{ snapshot, log, edit }], { engine });
      await exportBackup(options);
      const client = await loadExport(options);
      for (const { key, change, expected } of cases) {
        const actual = [
          await client.hget(key, 'f'),
          await client.call('HPEXPIRETIME', key, 'FIELDS', 1, 'f'),
        ];
        expect.soft(actual.flat(), `${key} ${change}`).toEqual(expected);
      }
    },
  );
});
