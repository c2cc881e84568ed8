import { setTimeout as wait } from 'node:timers/promises';
import { RawClient, until } from '@undermoon/testkit';
import { fetchDigests, fillServer, assertUnchanged } from '../key-digests.ts';
import { type MigrationTestbed, newName, textOfReply } from '../migration-testbed.ts';
import { RetryingClient, underLoad } from '../retrying-client.ts';
import {
  startPausedMigration,
  ensure,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
  untilSwept,
} from '../schedule.ts';

const LATE_MS = 30_000;
const KEYS_PER_SCALE = 10_000;
const EVERYWHERE = (): boolean => true;
/** Three slot groups: 500 alternating slots, a single slot, and all the rest. */
const FRAGMENTS: readonly (readonly string[])[] = [
  Array.from({ length: 500 }, (_, i) => `${2 * i + 2}-${2 * i + 2}`),
  ['0-0'],
  [...Array.from({ length: 500 }, (_, i) => `${2 * i + 1}-${2 * i + 1}`), '1001-16383'],
];

/** Schedules without failures: migrations are run, reversed, cancelled and restarted. */
export const ORDINARY: readonly Schedule[] = [
  {
    name: 'all-types',
    title: 'keys of all types migrate while clients write',
    run: async (testbed, scale) => {
      await underLoad(testbed, async () => {
        const name = newName();
        await fillServer(testbed, 0, { name, count: KEYS_PER_SCALE * scale });
        const all = await fetchDigests(testbed, 0, isInLastQuarter);
        const digests = new Map([...all].filter(([key]) => key.startsWith(name)));
        await testbed.plan(LAST_QUARTER, 1);
        await testbed.settle();
        assertUnchanged(digests, await fetchDigests(testbed, 1, isInLastQuarter));
        await untilSwept(testbed, 0);
      });
    },
  },
  {
    name: 'back-and-forth',
    title: 'the same slots migrate back and forth',
    testbed: { threads: 3 },
    run: async (testbed, scale) => {
      await underLoad(testbed, async () => {
        for (let turn = 0; turn < 2 * scale; turn++) {
          await testbed.plan(LAST_QUARTER, (turn + 1) % 2);
          await testbed.settle();
        }
        await untilSwept(testbed, 1);
      });
    },
  },
  {
    name: 'stale-keys',
    title: 'the destination has stale keys in the migrating slots',
    run: async (testbed) => {
      const name = newName();
      await fillServer(testbed, 0, { name, count: 4000 });
      const digests = await fetchDigests(testbed, 0, isInLastQuarter);
      const old = "for i = 0, 8000 do redis.call('SET', ARGV[1] .. i, 'old') end";
      await testbed.queryServer(1, 'EVAL', old, '0', name);
      await testbed.plan(LAST_QUARTER, 1);
      await testbed.settle();
      const found = await fetchDigests(testbed, 1, isInLastQuarter);
      assertUnchanged(digests, found);
      ensure(found.size === digests.size, `${found.size} keys instead of ${digests.size}`);
    },
  },
  {
    name: 'leftover-keys',
    title:
      'a migration is cancelled; the slots migrate elsewhere, then to the node with the leftover keys',
    testbed: { proxies: 3 },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume, digests, migration } = await startPausedMigration(testbed);
        ensure(await testbed.cancel(migration), 'the migration was not cancelled');
        await testbed.pushMetadata();
        resume();
        const client = new RetryingClient(testbed.addresses);
        const [gone = '', ...rest] = digests.keys();
        await client.sendWithRetry('DEL', gone);
        for (const owner of [2, 1]) {
          await testbed.plan(LAST_QUARTER, owner);
          await testbed.settle();
        }
        const found = await fetchDigests(testbed, 1, isInLastQuarter);
        ensure(!found.has(gone), 'a deleted key reappeared');
        assertUnchanged(new Map(rest.map((key) => [key, digests.get(key) ?? ''])), found);
        await client.close();
      });
    },
  },
  {
    name: 'short-ttls',
    title: 'keys with millisecond TTLs are written continuously',
    run: async (testbed) => {
      const name = newName();
      const client = new RetryingClient(testbed.addresses);
      const end = new AbortController();
      const writing = (async () => {
        for (let i = 0; !end.signal.aborted; i++) {
          await client.sendWithRetry('SET', `${name}${i}`, 'x', 'PX', `${1 + (i % 50)}`);
        }
      })();
      const { resume } = await startPausedMigration(testbed);
      resume();
      await testbed.settle();
      end.abort();
      await writing;
      await until(
        'all of them have expired',
        async () => {
          const found = await fetchDigests(testbed, 1, EVERYWHERE);
          return [...found.keys()].every((key) => !key.startsWith(name));
        },
        { timeoutMs: 5000 },
      );
      await client.close();
    },
  },
  {
    name: 'pipelined-writes',
    title: 'a client pipelines writes to one key',
    testbed: { threads: 3 },
    run: async (testbed) => {
      const client = await RawClient.connect(testbed.node(0).relay.address);
      const name = newName();
      const key = `{${name}}`;
      const end = new AbortController();
      const rounds = (async () => {
        for (let round = 0; !end.signal.aborted; round++) {
          const args = [`SET ${key} 1`, `SET ${key} 2`, `DEL ${key}`, `SET ${key} 3`, `GET ${key}`];
          await client.send(`${args.join('\r\n')}\r\n`);
          const replies = await client.replies(args.length);
          const moved = replies.findIndex(({ type }) => type === 'error');
          const after = moved < 0 ? [] : replies.slice(moved);
          ensure(
            after.every(({ type }) => type === 'error'),
            'a pipelined command succeeded after a redirect',
          );
          const last = replies.at(-1);
          ensure(
            moved >= 0 || (last !== undefined && textOfReply(last) === '3'),
            'pipelined commands were reordered',
          );
        }
      })();
      for (const to of [1, 0]) {
        for (let part = 0; part < testbed.owners.length; part++) await testbed.plan(part, to);
        await testbed.settle();
      }
      end.abort();
      await rounds;
      await client.close();
    },
  },
  {
    name: 'two-migrations',
    title: 'of two migrations from one server, one finishes and the other restarts',
    testbed: { threads: 3, proxies: 3 },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume, digests, migration } = await startPausedMigration(testbed);
        const other = await testbed.plan(0, 2);
        await until('the second migration finishes', () => testbed.isFinished(other), {
          timeoutMs: LATE_MS,
        });
        await testbed.commit();
        testbed.migrations = [{ ...migration, epoch: testbed.epoch + 1 }];
        await testbed.pushMetadata();
        resume();
        await testbed.settle();
        assertUnchanged(digests, await fetchDigests(testbed, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'both-directions',
    title: 'further migrations start in both directions during a migration',
    run: async (testbed) => {
      await testbed.plan(0, 1);
      await testbed.settle();
      await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        await testbed.plan(1, 1);
        await testbed.plan(0, 0);
        resume();
        await testbed.settle();
      });
    },
  },
  {
    name: 'repeated-metadata',
    title: 'metadata with the same migration arrives every 100 ms',
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume, migration } = await startPausedMigration(testbed);
        const attempt = (await testbed.progress(migration))?.attempt;
        for (let push = 0; push < 15; push++) {
          await testbed.pushMetadata();
          await wait(100);
        }
        const now = (await testbed.progress(migration))?.attempt;
        ensure(now === attempt, `the transfer restarted: attempt ${now} after ${attempt}`);
        resume();
        await testbed.settle();
      });
    },
  },
  {
    name: 'uneven-commit',
    title: 'source and destination learn of the commit at different times',
    testbed: { threads: 3 },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        for (const [to, order] of [
          [1, [0, 1]],
          [0, [0, 1]],
        ] as const) {
          const migration = await testbed.plan(LAST_QUARTER, to);
          await until('handed over', () => testbed.isFinished(migration), { timeoutMs: LATE_MS });
          await testbed.commit();
          for (const index of order) {
            await testbed.pushMetadata([index]);
            await wait(500);
          }
        }
      });
    },
  },
  {
    name: 'stale-third-proxy',
    title: 'clients use a third proxy that has stale metadata',
    testbed: { proxies: 3 },
    run: async (testbed) => {
      const writers = await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        testbed.absent.add(2);
        resume();
        await testbed.settle();
        await wait(1000);
        testbed.absent.clear();
        await testbed.pushMetadata();
      });
      ensure(writers.maxRedirects <= 4, `${writers.maxRedirects} redirections`);
    },
  },
  {
    name: 'unusual-keys',
    title: 'keys are empty, binary, a megabyte long, or share a tag',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const tag = newName();
      const long = 'k'.repeat(1024 * 1024);
      const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
      const keys = ['', bytes, long, '{}x', 'a{}b', `{${tag}`, `{{${tag}}}`, '\r\n$5'];
      for (let i = 0; i < 1000; i++) keys.push(`{${tag}}${i}`);
      for (const [i, key] of keys.entries()) await client.sendWithRetry('SET', key, `value ${i}`);
      const digests = await fetchDigests(testbed, 0, EVERYWHERE);
      ensure(digests.size === keys.length, `${digests.size} keys were written`);
      for (let part = 0; part < testbed.owners.length; part++) await testbed.plan(part, 1);
      await testbed.settle();
      assertUnchanged(digests, await fetchDigests(testbed, 1, EVERYWHERE));
      for (const [i, key] of keys.entries()) {
        ensure(
          textOfReply(await client.sendWithRetry('GET', key)) === `value ${i}`,
          `key ${i} is lost`,
        );
      }
      await client.close();
    },
  },
  {
    name: 'special-types',
    title: 'streams with consumer groups, HyperLogLogs, geospatial indexes and bitmaps',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const keys = Array.from({ length: 40 }, () => newName());
      for (const key of keys) {
        for (let id = 1; id <= 5; id++)
          await client.sendWithRetry('XADD', `s${key}`, `${id}-1`, 'f', 'v');
        await client.sendWithRetry('XGROUP', 'CREATE', `s${key}`, 'group', '0');
        const read = ['GROUP', 'group', 'me', 'COUNT', '3', 'STREAMS', `s${key}`, '>'];
        await client.sendWithRetry('XREADGROUP', ...read);
        await client.sendWithRetry('XACK', `s${key}`, 'group', '1-1');
        await client.sendWithRetry('XDEL', `s${key}`, '5-1');
        await client.sendWithRetry('PFADD', `p${key}`, 'a', 'b');
        await client.sendWithRetry('GEOADD', `g${key}`, '1', '2', 'place');
        await client.sendWithRetry('SETBIT', `b${key}`, '100000', '1');
      }
      const digestsBefore = await fetchDigests(testbed, 0, EVERYWHERE);
      const before = await fetchStreamState(testbed, 0, keys);
      for (let part = 0; part < testbed.owners.length; part++) await testbed.plan(part, 1);
      await testbed.settle();
      assertUnchanged(digestsBefore, await fetchDigests(testbed, 1, EVERYWHERE));
      assertUnchanged(before, await fetchStreamState(testbed, 1, keys));
      await client.close();
    },
  },
  {
    name: 'many-ranges',
    title: '500 single-slot ranges, one slot and all remaining slots migrate',
    testbed: { parts: FRAGMENTS },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        for (let part = 0; part < FRAGMENTS.length; part++) {
          await testbed.plan(part, 1);
          await testbed.settle();
        }
      });
    },
  },
  {
    name: 'zero-scan-count',
    title: 'migration_scan_count is 0',
    run: async (testbed) => {
      testbed.config = ['migration_scan_count', '0'];
      await underLoad(testbed, async () => {
        await testbed.plan(LAST_QUARTER, 1);
        await testbed.settle();
      });
    },
  },
];

/** Returns the consumer groups and pending entries of each stream, without timestamps. */
async function fetchStreamState(
  testbed: MigrationTestbed,
  index: number,
  keys: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const digests = new Map<string, string>();
  for (const key of keys) {
    const groups = await testbed.queryServer(index, 'XINFO', 'GROUPS', `s${key}`);
    const pending = await testbed.queryServer(index, 'XPENDING', `s${key}`, 'group');
    digests.set(key, JSON.stringify([groups, pending]));
  }
  return digests;
}
