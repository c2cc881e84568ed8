import { setTimeout as wait } from 'node:timers/promises';
import { type CheckedWriter, findRedis8, findValkey, RawClient, until } from '@undermoon/testkit';
import { fetchDigests, assertUnchanged } from '../key-digests.ts';
import {
  type MigrationTestbed,
  newName,
  type PlannedMigration,
  textOfReply,
} from '../migration-testbed.ts';
import { RetryingClient, underLoad } from '../retrying-client.ts';
import {
  startPausedMigration,
  ensure,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
} from '../schedule.ts';

const OUTAGE_MS = 2000;
const LATE_MS = 30_000;
const QUEUED_CLIENTS = 40;
const QUEUED_COMMANDS = 500;
const valkey = findValkey();
const redis8 = findRedis8();

/** Schedules with slow, unresponsive or broken links, and with a destination that rejects writes. */
export const LINKS: readonly Schedule[] = [
  {
    name: 'unreachable-at-handover',
    title: 'the destination proxy is unreachable at the handover',
    testbed: { threads: 3 },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        const { relay } = testbed.node(1);
        relay.refuse(true);
        relay.cut();
        resume();
        await wait(OUTAGE_MS);
        ensure(
          !(await testbed.fetchRecord(1)).startsWith('taken'),
          'the destination took the slots without a handover request',
        );
        relay.refuse(false);
        await testbed.settle();
      });
    },
  },
  {
    name: 'lost-handover-reply',
    title: 'the destination takes the slots, but its reply is lost',
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        const { relay } = testbed.node(1);
        // Not earlier: on a busy machine, the source may need a reply to start another attempt.
        relay.freezeRepliesAfter = 'FINALSWITCH';
        resume();
        await until('taken', async () => (await testbed.fetchRecord(1)).startsWith('taken'), {
          timeoutMs: LATE_MS,
        });
        relay.cut();
        relay.thaw();
        await testbed.settle();
      });
    },
  },
  {
    name: 'stalled-transfer',
    title: 'the transfer stalls, and the migration does not finish early',
    run: async (testbed) => {
      await underLoad(testbed, async (writers) => {
        const { resume, digests, migration } = await startPausedMigration(testbed);
        await assertServedBySource(testbed, migration, writers);
        resume();
        await testbed.settle();
        assertUnchanged(digests, await fetchDigests(testbed, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'destination-outage',
    title: 'the destination is unreachable for a while, then recovers',
    run: async (testbed) => {
      await underLoad(testbed, async (writers) => {
        const { relay, redisRelay } = testbed.node(1);
        for (const one of [relay, redisRelay]) {
          one.refuse(true);
          one.cut();
        }
        const migration = await testbed.plan(LAST_QUARTER, 1);
        await assertServedBySource(testbed, migration, writers);
        for (const one of [relay, redisRelay]) one.refuse(false);
        await testbed.settle();
      });
    },
  },
  {
    name: 'destination-full',
    title: "the destination's memory is full",
    run: async (testbed) => {
      await underLoad(testbed, async (writers) => {
        await testbed.queryServer(1, 'CONFIG', 'SET', 'maxmemory', '1');
        const migration = await testbed.plan(LAST_QUARTER, 1);
        await assertServedBySource(testbed, migration, writers);
        await testbed.queryServer(1, 'CONFIG', 'SET', 'maxmemory', '0');
        await testbed.settle();
      });
    },
  },
  {
    name: 'unsupported-value',
    title: 'the destination is another product, and cannot represent one value',
    ...(valkey && redis8 ? { testbed: { engines: { 0: redis8, 1: valkey } } } : {}),
    run:
      valkey === null || redis8 === null
        ? 'requires a Valkey and a Redis 8 server'
        : async (testbed) => {
            await underLoad(testbed, async (writers) => {
              // The slot of this key, 15495, is in the last quarter.
              await testbed.queryServer(0, 'XADD', 'a', 'IDMP', 'producer', 'id', '*', 'f', 'v');
              const migration = await testbed.plan(LAST_QUARTER, 1);
              await assertServedBySource(testbed, migration, writers);
              await testbed.queryServer(0, 'DEL', 'a');
              await testbed.settle();
            });
          },
  },
  {
    name: 'expiry-in-transit',
    title: 'keys expire while they are in transit',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const keys = Array.from({ length: 200 }, (_, i) => `short:${newName()}:${i}`);
      const { resume } = await startPausedMigration(testbed);
      for (const key of keys) await client.sendWithRetry('SET', key, 'x', 'PX', '1000');
      await wait(1500);
      resume();
      await testbed.settle();
      for (const key of keys) {
        ensure((await client.sendWithRetry('GET', key)).type === 'null', `${key} reappeared`);
      }
      await client.close();
    },
  },
  {
    name: 'late-deleted-key',
    title: 'a key is deleted in transit and arrives after the source proxy has restarted',
    run: async (testbed) => {
      const { resume, digests } = await startPausedMigration(testbed);
      const client = new RetryingClient(testbed.addresses);
      const keys = [...digests.keys()].slice(0, 100);
      for (const key of keys) await client.sendWithRetry('DEL', key);
      await testbed.restart(0);
      await testbed.pushMetadata([0]);
      resume();
      await testbed.settle();
      for (const key of keys) {
        ensure((await client.sendWithRetry('EXISTS', key)).type === 'integer', 'EXISTS failed');
        ensure(textOfReply(await client.sendWithRetry('EXISTS', key)) === '0', `${key} reappeared`);
      }
      await client.close();
    },
  },
  {
    name: 'stray-requests',
    title: 'migration requests are duplicated, late or for an unknown migration',
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const migration = await testbed.plan(LAST_QUARTER, 1);
        const [cluster = '', ...task] = testbed.buildTaskArgs(migration);
        const ask = async (verb: string, version = 'mgr-1.0', args = task): Promise<string> =>
          textOfReply(await testbed.queryProxy(1, 'UMCTL', verb, version, cluster, ...args, 'old'));
        await until('handed over', () => testbed.isFinished(migration), { timeoutMs: LATE_MS });
        for (const verb of ['PRECHECK', 'PRESWITCH', 'FINALSWITCH', 'PRECHECK']) {
          const reply = await ask(verb);
          ensure(reply.startsWith('TAKEN'), `${verb} after the handover: ${reply}`);
          const other = await ask(
            verb,
            'mgr-1.0',
            testbed.buildTaskArgs({ ...migration, epoch: 99 }).slice(1),
          );
          ensure(other.startsWith('NOT_READY'), `${verb} for an unknown migration: ${other}`);
          const old = await ask(verb, 'mgr-9.9');
          ensure(!/^(OK|TAKEN|READY|FREE)/.test(old), `${verb} with an unknown version: ${old}`);
        }
        await testbed.settle();
      });
    },
  },
  {
    name: 'disconnect-at-handover',
    title: 'many commands are blocked by the handover, and half of the clients disconnect',
    run: async (testbed) => {
      const { resume } = await startPausedMigration(testbed);
      const { relay } = testbed.node(1);
      relay.freeze();
      resume();
      const migration = testbed.migrations[0];
      ensure(migration !== undefined, 'no migration is running');
      await until(
        'commands are blocked',
        async () => {
          const phase = (await testbed.progress(migration))?.state;
          return phase === 'committing' || phase === 'resolving';
        },
        { timeoutMs: LATE_MS, intervalMs: 5 },
      );
      const { address } = testbed.node(0).relay;
      const clients = await Promise.all(
        Array.from({ length: QUEUED_CLIENTS }, () => RawClient.connect(address)),
      );
      for (const client of clients) {
        const commands = Array.from(
          { length: QUEUED_COMMANDS },
          (_, i) => `ECHO ${i}\r\nGET foo\r\n`,
        );
        await client.send(commands.join(''));
      }
      const [leaving, staying] = [
        clients.slice(0, QUEUED_CLIENTS / 2),
        clients.slice(QUEUED_CLIENTS / 2),
      ];
      for (const client of leaving) await client.close();
      relay.thaw();
      for (const client of staying) {
        const replies = await client.replies(2 * QUEUED_COMMANDS);
        const echoes = replies.filter((_, i) => i % 2 === 0).map(textOfReply);
        ensure(
          echoes.every((text, i) => text === `${i}`),
          'replies are out of order',
        );
        await client.close();
      }
      await testbed.settle();
    },
  },
];

/** Checks that, for a while, the migration does not finish and clients keep writing. */
async function assertServedBySource(
  testbed: MigrationTestbed,
  migration: PlannedMigration,
  writers: CheckedWriter,
): Promise<void> {
  const before = writers.acknowledged;
  await wait(OUTAGE_MS);
  ensure(!(await testbed.isFinished(migration)), 'the migration finished without the data');
  ensure(writers.acknowledged > before, 'clients were blocked');
}
