import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { factsOf, requireSame } from '../key-facts.ts';
import { type MoveField, newName, textOfReply } from '../move-field.ts';
import { MovingClient, underLoad } from '../moving-client.ts';
import {
  beginHeldMove,
  demand,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
} from '../schedule.ts';

const DELETED = 50;
const AVAILABLE_MS_MAX = 5000;
const CUTS = 5;

/** Somebody dies, or is taken for dead. */
export const DEATHS: readonly Schedule[] = [
  {
    name: 'T3',
    title: 'the source proxy is killed during the copy and started again, while clients count',
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn, facts } = await beginHeldMove(field);
        await field.restart(0);
        goOn();
        await field.tell([0]);
        await field.settle();
        requireSame(facts, await factsOf(field, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'T4',
    title: 'the same, and clients delete keys before the proxy has its metadata',
    run: async (field) => {
      const { goOn, facts } = await beginHeldMove(field);
      await field.restart(0);
      goOn();
      const client = new MovingClient(field.addresses);
      const deleted = [...facts.keys()].slice(0, DELETED);
      const deletions = Promise.all([client.sure('DEL', deleted[0] ?? ''), field.tell([0])]);
      await deletions;
      for (const key of deleted) await client.sure('DEL', key);
      await field.settle();
      await requireDeleted(field, facts, deleted);
      await client.close();
    },
  },
  {
    name: 'T5',
    title: 'the destination proxy is killed during the copy and started again',
    run: async (field) => {
      const writers = await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        await field.restart(1);
        goOn();
        await field.tell([1]);
        await field.settle();
      });
      const [hops, slowestMs] = [writers.maxRedirects, writers.getMaxLatencyMs()];
      demand(slowestMs < AVAILABLE_MS_MAX, `a command took ${Math.round(slowestMs)} ms`);
      demand(hops <= 4, `${hops} redirections`);
    },
  },
  {
    name: 'T6',
    title: 'the destination proxy is killed between the hand-over and the commit',
    run: async (field) => {
      await underLoad(field, async () => {
        const move = await field.plan(LAST_QUARTER, 1);
        await until('the slots are handed over', () => field.isFinished(move), {
          timeoutMs: 30_000,
          intervalMs: 5,
        });
        await field.restart(1);
        await field.tell([1]);
        await field.settle();
      });
    },
  },
  {
    name: 'T13',
    title: 'the source proxy is frozen, its partner takes over and ends the move, and it wakes up',
    field: { proxies: 3, replicaOf: { 2: 0 } },
    run: async (field) => {
      await untilReplicated(field, 0);
      const { goOn, facts } = await beginHeldMove(field);
      await untilReplicated(field, 0);
      const { program } = field.station(0);
      program.kill('SIGSTOP');
      goOn();
      await failOver(field, 0, 2);
      await underLoad({ addresses: field.addresses.slice(1) }, async () => {
        await field.settle();
        program.kill('SIGCONT');
        field.absent.clear();
        field.replicaOf = { 0: 2 };
        await field.tell();
      });
      requireSame(facts, await factsOf(field, 1, isInLastQuarter));
    },
  },
  {
    name: 'T14',
    title: 'the source server is killed after deletions that its replica has',
    field: { proxies: 3, replicaOf: { 2: 0 } },
    run: async (field) => {
      const { goOn, facts } = await beginHeldMove(field);
      const client = new MovingClient(field.addresses);
      const deleted = [...facts.keys()].slice(0, DELETED);
      for (const key of deleted) await client.sure('DEL', key);
      await client.close();
      await untilReplicated(field, 0);
      await field.station(0).redis.kill();
      await field.kill(0);
      goOn();
      await failOver(field, 0, 2);
      await field.settle();
      await requireDeleted(field, facts, deleted);
    },
  },
  {
    name: 'T15',
    title:
      'the destination server is killed after the hand-over, and its replica has nothing of it',
    field: { proxies: 3, replicaOf: { 2: 1 } },
    run: async (field) => {
      await untilReplicated(field, 1);
      // From now on nobody tells the replica to follow its master.
      await field.kill(2);
      await field.askServer(2, 'REPLICAOF', 'NO', 'ONE');
      field.absent.add(2);
      const { goOn, facts, move } = await beginHeldMove(field);
      goOn();
      await until('taken', async () => (await field.recordOf(1)).startsWith('taken'), {
        timeoutMs: 30_000,
        intervalMs: 5,
      });
      demand(!(await field.isFinished(move)), 'reported before a replica had it');
      await field.station(1).redis.kill();
      await field.kill(1);
      await field.restart(2);
      field.absent.delete(2);
      await failOver(field, 1, 2);
      await field.settle();
      requireSame(facts, await factsOf(field, 2, isInLastQuarter));
    },
  },
  {
    name: 'T16',
    title: 'the source server is killed during the copy and starts with what it had saved',
    run: async (field) => {
      const { goOn, facts } = await beginHeldMove(field);
      await field.askServer(0, 'SAVE');
      const client = new MovingClient(field.addresses);
      for (const key of [...facts.keys()].slice(0, DELETED)) await client.sure('DEL', key);
      await client.close();
      await field.station(0).redis.restart();
      const saved = await factsOf(field, 0, isInLastQuarter);
      goOn();
      await field.settle();
      const moved = await factsOf(field, 1, isInLastQuarter);
      requireSame(saved, moved);
      demand(moved.size === saved.size, `${moved.size} keys instead of ${saved.size}`);
    },
  },
  {
    name: 'T28',
    title: 'connections to the source server break again and again, while clients count',
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        goOn();
        for (let cut = 0; cut < CUTS; cut++) {
          field.station(0).redisRelay.cut();
          await wait(100);
        }
        await field.settle();
      });
    },
  },
  {
    name: 'T38',
    title: 'the destination proxy is killed and started again while proxies forward for each other',
    field: { isForwarding: true },
    run: async (field) => {
      const writers = await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        await field.restart(1);
        goOn();
        await field.tell([1]);
        await field.settle();
      });
      const [hops, slowestMs] = [writers.maxRedirects, writers.getMaxLatencyMs()];
      demand(slowestMs < AVAILABLE_MS_MAX, `a command took ${Math.round(slowestMs)} ms`);
      demand(hops === 0, 'a client was redirected');
    },
  },
  {
    name: 'T41',
    title: 'a server is made a replica, a master and a replica within a second',
    run: async (field) => {
      for (const replicaOf of [{ 1: 0 }, {}, { 1: 0 }]) {
        field.replicaOf = replicaOf;
        await field.tell();
      }
      await field.askServer(0, 'SET', newName(), 'x');
      await untilReplicated(field, 0);
      demand(textOfReply(await field.askServer(1, 'DBSIZE')) === '1', 'the replica has other data');
    },
  },
];

/** As a broker does it: another epoch for the moves, and another master. */
async function failOver(field: MoveField, dead: number, heir: number): Promise<void> {
  field.absent.add(dead);
  field.replicaOf = {};
  field.renew(dead, heir);
  await field.tell();
}

async function untilReplicated(field: MoveField, master: number): Promise<void> {
  await until(
    'a replica has everything',
    async () => {
      const info = textOfReply(await field.askServer(master, 'INFO', 'replication'));
      const offset = /^master_repl_offset:(\d+)/m.exec(info)?.[1];
      // Copies of slots are replicas without a port.
      const replicas = [...info.matchAll(/port=(\d+),state=online,offset=(\d+)/g)];
      return replicas.some(([, port, at]) => port !== '0' && at === offset);
    },
    { timeoutMs: 30_000 },
  );
}

async function requireDeleted(
  field: MoveField,
  facts: ReadonlyMap<string, string>,
  deleted: readonly string[],
): Promise<void> {
  const found = await factsOf(field, field.owners[LAST_QUARTER] ?? 0, isInLastQuarter);
  const back = deleted.filter((key) => found.has(key));
  demand(back.length === 0, `${back.length} of ${deleted.length} deleted keys are back`);
  const kept = new Map([...facts].filter(([key]) => !deleted.includes(key)));
  requireSame(kept, found);
}
