import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { fetchDigests, assertUnchanged } from '../key-digests.ts';
import { type MigrationTestbed, newName, textOfReply } from '../migration-testbed.ts';
import { RetryingClient, underLoad } from '../retrying-client.ts';
import {
  startPausedMigration,
  ensure,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
} from '../schedule.ts';

const DELETED = 50;
const AVAILABLE_MS_MAX = 5000;
const CUTS = 5;

/** Schedules in which a process is killed or wrongly considered dead. */
export const CRASHES: readonly Schedule[] = [
  {
    name: 'source-proxy-restart',
    title: 'the source proxy restarts during the transfer while clients write',
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume, digests } = await startPausedMigration(testbed);
        await testbed.restart(0);
        resume();
        await testbed.pushMetadata([0]);
        await testbed.settle();
        assertUnchanged(digests, await fetchDigests(testbed, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'delete-after-restart',
    title: 'the source proxy restarts, and clients delete keys before it has its metadata',
    run: async (testbed) => {
      const { resume, digests } = await startPausedMigration(testbed);
      await testbed.restart(0);
      resume();
      const client = new RetryingClient(testbed.addresses);
      const deleted = [...digests.keys()].slice(0, DELETED);
      const deletions = Promise.all([
        client.sendWithRetry('DEL', deleted[0] ?? ''),
        testbed.pushMetadata([0]),
      ]);
      await deletions;
      for (const key of deleted) await client.sendWithRetry('DEL', key);
      await testbed.settle();
      await assertDeleted(testbed, digests, deleted);
      await client.close();
    },
  },
  {
    name: 'destination-proxy-restart',
    title: 'the destination proxy restarts during the transfer',
    testbed: { threads: 3 },
    run: async (testbed) => {
      const writers = await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        await testbed.restart(1);
        resume();
        await testbed.pushMetadata([1]);
        await testbed.settle();
      });
      const [hops, slowestMs] = [writers.maxRedirects, writers.getMaxLatencyMs()];
      ensure(slowestMs < AVAILABLE_MS_MAX, `a command took ${Math.round(slowestMs)} ms`);
      ensure(hops <= 4, `${hops} redirections`);
    },
  },
  {
    name: 'kill-before-commit',
    title: 'the destination proxy is killed between the handover and the commit',
    testbed: { threads: 3 },
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const migration = await testbed.plan(LAST_QUARTER, 1);
        await until('the slots are handed over', () => testbed.isFinished(migration), {
          timeoutMs: 30_000,
          intervalMs: 5,
        });
        await testbed.restart(1);
        await testbed.pushMetadata([1]);
        await testbed.settle();
      });
    },
  },
  {
    name: 'source-proxy-freeze',
    title: 'the source proxy freezes, and resumes after its partner has finished the migration',
    testbed: { threads: 3, proxies: 3, replicaOf: { 2: 0 } },
    run: async (testbed) => {
      await untilReplicated(testbed, 0);
      const { resume, digests } = await startPausedMigration(testbed);
      await untilReplicated(testbed, 0);
      const { program } = testbed.node(0);
      program.kill('SIGSTOP');
      resume();
      await failOver(testbed, 0, 2);
      await underLoad({ addresses: testbed.addresses.slice(1) }, async () => {
        await testbed.settle();
        program.kill('SIGCONT');
        testbed.absent.clear();
        testbed.replicaOf = { 0: 2 };
        await testbed.pushMetadata();
      });
      assertUnchanged(digests, await fetchDigests(testbed, 1, isInLastQuarter));
    },
  },
  {
    name: 'source-server-kill',
    title: 'the source server is killed after deletions have been replicated',
    testbed: { proxies: 3, replicaOf: { 2: 0 } },
    run: async (testbed) => {
      const { resume, digests } = await startPausedMigration(testbed);
      const client = new RetryingClient(testbed.addresses);
      const deleted = [...digests.keys()].slice(0, DELETED);
      for (const key of deleted) await client.sendWithRetry('DEL', key);
      await client.close();
      await untilReplicated(testbed, 0);
      await testbed.node(0).redis.kill();
      await testbed.kill(0);
      resume();
      await failOver(testbed, 0, 2);
      await testbed.settle();
      await assertDeleted(testbed, digests, deleted);
    },
  },
  {
    name: 'destination-server-kill',
    title: 'the destination server is killed after the handover, before its replica has the data',
    testbed: { proxies: 3, replicaOf: { 2: 1 } },
    run: async (testbed) => {
      await untilReplicated(testbed, 1);
      // From here on, the replica is not reattached to its master.
      await testbed.kill(2);
      await testbed.queryServer(2, 'REPLICAOF', 'NO', 'ONE');
      testbed.absent.add(2);
      const { resume, digests, migration } = await startPausedMigration(testbed);
      resume();
      await until('taken', async () => (await testbed.fetchRecord(1)).startsWith('taken'), {
        timeoutMs: 30_000,
        intervalMs: 5,
      });
      ensure(
        !(await testbed.isFinished(migration)),
        'the migration finished before a replica had the data',
      );
      await testbed.node(1).redis.kill();
      await testbed.kill(1);
      await testbed.restart(2);
      testbed.absent.delete(2);
      await failOver(testbed, 1, 2);
      await testbed.settle();
      assertUnchanged(digests, await fetchDigests(testbed, 2, isInLastQuarter));
    },
  },
  {
    name: 'source-restart-from-rdb',
    title: 'the source server is killed during the transfer and restarts from an RDB file',
    run: async (testbed) => {
      const { resume, digests } = await startPausedMigration(testbed);
      await testbed.queryServer(0, 'SAVE');
      const client = new RetryingClient(testbed.addresses);
      for (const key of [...digests.keys()].slice(0, DELETED))
        await client.sendWithRetry('DEL', key);
      await client.close();
      await testbed.node(0).redis.restart();
      const saved = await fetchDigests(testbed, 0, isInLastQuarter);
      resume();
      await testbed.settle();
      const moved = await fetchDigests(testbed, 1, isInLastQuarter);
      assertUnchanged(saved, moved);
      ensure(moved.size === saved.size, `${moved.size} keys instead of ${saved.size}`);
    },
  },
  {
    name: 'source-connections-cut',
    title: 'connections to the source server are repeatedly cut while clients write',
    run: async (testbed) => {
      await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        resume();
        for (let cut = 0; cut < CUTS; cut++) {
          testbed.node(0).redisRelay.cut();
          await wait(100);
        }
        await testbed.settle();
      });
    },
  },
  {
    name: 'restart-with-redirection',
    title: 'the destination proxy restarts with active redirection enabled',
    testbed: { threads: 3, isForwarding: true },
    run: async (testbed) => {
      const writers = await underLoad(testbed, async () => {
        const { resume } = await startPausedMigration(testbed);
        await testbed.restart(1);
        resume();
        await testbed.pushMetadata([1]);
        await testbed.settle();
      });
      const [hops, slowestMs] = [writers.maxRedirects, writers.getMaxLatencyMs()];
      ensure(slowestMs < AVAILABLE_MS_MAX, `a command took ${Math.round(slowestMs)} ms`);
      ensure(hops === 0, 'a client was redirected');
    },
  },
  {
    name: 'role-flap',
    title: 'a server changes from replica to master and back within a second',
    testbed: { threads: 3 },
    run: async (testbed) => {
      for (const replicaOf of [{ 1: 0 }, {}, { 1: 0 }]) {
        testbed.replicaOf = replicaOf;
        await testbed.pushMetadata();
      }
      await testbed.queryServer(0, 'SET', newName(), 'x');
      await untilReplicated(testbed, 0);
      // At offset 0, the master reports the replica as caught up while it is still loading the snapshot.
      const hasKey = async (): Promise<boolean> =>
        textOfReply(await testbed.queryServer(1, 'DBSIZE')) === '1';
      await until('the replica has exactly the one key', hasKey, { timeoutMs: 30_000 });
    },
  },
];

/** Fails over as the broker would: promotes the replica and gives the migrations a new epoch. */
async function failOver(testbed: MigrationTestbed, dead: number, successor: number): Promise<void> {
  testbed.absent.add(dead);
  testbed.replicaOf = {};
  testbed.renew(dead, successor);
  await testbed.pushMetadata();
}

async function untilReplicated(testbed: MigrationTestbed, master: number): Promise<void> {
  await until(
    'a replica has caught up',
    async () => {
      const info = textOfReply(await testbed.queryServer(master, 'INFO', 'replication'));
      const offset = /^master_repl_offset:(\d+)/m.exec(info)?.[1];
      // Ignore the migration's own replication connections, which announce port 0.
      const replicas = [...info.matchAll(/port=(\d+),state=online,offset=(\d+)/g)];
      return replicas.some(([, port, at]) => port !== '0' && at === offset);
    },
    { timeoutMs: 30_000 },
  );
}

async function assertDeleted(
  testbed: MigrationTestbed,
  digests: ReadonlyMap<string, string>,
  deleted: readonly string[],
): Promise<void> {
  const found = await fetchDigests(testbed, testbed.owners[LAST_QUARTER] ?? 0, isInLastQuarter);
  const back = deleted.filter((key) => found.has(key));
  ensure(back.length === 0, `${back.length} of ${deleted.length} deleted keys reappeared`);
  const kept = new Map([...digests].filter(([key]) => !deleted.includes(key)));
  assertUnchanged(kept, found);
}
