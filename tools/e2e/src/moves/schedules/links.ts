import { setTimeout as wait } from 'node:timers/promises';
import { type CheckedWriter, findValkey, RawClient, until } from '@undermoon/testkit';
import { factsOf, requireSame } from '../key-facts.ts';
import { type MoveField, newName, type PlannedMove, textOfReply } from '../move-field.ts';
import { MovingClient, underLoad } from '../moving-client.ts';
import {
  beginHeldMove,
  demand,
  isInLastQuarter,
  LAST_QUARTER,
  type Schedule,
} from '../schedule.ts';

const OUTAGE_MS = 2000;
const LATE_MS = 30_000;
const QUEUED_CLIENTS = 40;
const QUEUED_COMMANDS = 500;
const valkey = findValkey();

/** Links are slow, silent or broken, and the destination takes nothing. */
export const LINKS: readonly Schedule[] = [
  {
    name: 'T7',
    title: 'the destination proxy cannot be reached at the hand-over',
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        const { relay } = field.station(1);
        relay.refuse(true);
        relay.cut();
        goOn();
        await wait(OUTAGE_MS);
        demand(!(await field.recordOf(1)).startsWith('taken'), 'taken without a question');
        relay.refuse(false);
        await field.settle();
      });
    },
  },
  {
    name: 'T8',
    title: 'the destination takes the slots, and its answer is lost',
    run: async (field) => {
      await underLoad(field, async () => {
        const { goOn } = await beginHeldMove(field);
        const { relay } = field.station(1);
        relay.freeze(['down']);
        goOn();
        await until('taken', async () => (await field.recordOf(1)).startsWith('taken'), {
          timeoutMs: LATE_MS,
        });
        relay.cut();
        relay.thaw();
        await field.settle();
      });
    },
  },
  {
    name: 'T9',
    title: 'the copy takes long, and nothing is made final before its end',
    run: async (field) => {
      await underLoad(field, async (writers) => {
        const { goOn, facts, move } = await beginHeldMove(field);
        await requireServedBySource(field, move, writers);
        goOn();
        await field.settle();
        requireSame(facts, await factsOf(field, 1, isInLastQuarter));
      });
    },
  },
  {
    name: 'T10',
    title: 'the destination cannot be reached for long, and then it can',
    run: async (field) => {
      await underLoad(field, async (writers) => {
        const { relay, redisRelay } = field.station(1);
        for (const one of [relay, redisRelay]) {
          one.refuse(true);
          one.cut();
        }
        const move = await field.plan(LAST_QUARTER, 1);
        await requireServedBySource(field, move, writers);
        for (const one of [relay, redisRelay]) one.refuse(false);
        await field.settle();
      });
    },
  },
  {
    name: 'T17',
    title: "the destination's memory is full",
    run: async (field) => {
      await underLoad(field, async (writers) => {
        await field.askServer(1, 'CONFIG', 'SET', 'maxmemory', '1');
        const move = await field.plan(LAST_QUARTER, 1);
        await requireServedBySource(field, move, writers);
        await field.askServer(1, 'CONFIG', 'SET', 'maxmemory', '0');
        await field.settle();
      });
    },
  },
  {
    name: 'T18',
    title: 'the destination is too old for the values',
    ...(valkey === null ? {} : { field: { engines: { 0: valkey } } }),
    run:
      valkey === null
        ? 'it needs a Valkey server beside Redis, and there is none'
        : async (field) => {
            await underLoad(field, async (writers) => {
              const tag = `{${newName()}}`;
              const client = new MovingClient(field.addresses);
              // Of each slot that moves, or not: one of them is enough.
              for (let i = 0; i < 50; i++) await client.sure('HSET', `${tag}${i}{${i}}`, 'a', 'b');
              for (let i = 0; i < 50; i++) await client.sure('HSET', `hash:${i}`, 'a', 'b');
              const move = await field.plan(LAST_QUARTER, 1);
              await requireServedBySource(field, move, writers);
              await until('cancelled', () => field.cancel(move), { timeoutMs: LATE_MS });
              await field.tell();
              for (let i = 0; i < 50; i++) {
                const reply = await client.sure('HGET', `hash:${i}`, 'a');
                demand(textOfReply(reply) === 'b', 'a value is missing');
              }
              await client.close();
            });
          },
  },
  {
    name: 'T20',
    title: 'keys expire while their copies are on the way',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const keys = Array.from({ length: 200 }, (_, i) => `short:${newName()}:${i}`);
      const { goOn } = await beginHeldMove(field);
      for (const key of keys) await client.sure('SET', key, 'x', 'PX', '1000');
      await wait(1500);
      goOn();
      await field.settle();
      for (const key of keys) {
        demand((await client.sure('GET', key)).type === 'null', `${key} is back`);
      }
      await client.close();
    },
  },
  {
    name: 'T29',
    title:
      'a key is deleted while its copy is on the way, and the copy arrives after its proxy has died',
    run: async (field) => {
      const { goOn, facts } = await beginHeldMove(field);
      const client = new MovingClient(field.addresses);
      const keys = [...facts.keys()].slice(0, 100);
      for (const key of keys) await client.sure('DEL', key);
      await field.restart(0);
      await field.tell([0]);
      goOn();
      await field.settle();
      for (const key of keys) {
        demand((await client.sure('EXISTS', key)).type === 'integer', 'no answer');
        demand(textOfReply(await client.sure('EXISTS', key)) === '0', `${key} is back`);
      }
      await client.close();
    },
  },
  {
    name: 'T34',
    title: 'questions of a move are repeated, late, or about another one',
    run: async (field) => {
      await underLoad(field, async () => {
        const move = await field.plan(LAST_QUARTER, 1);
        const [cluster = '', ...task] = field.taskWords(move);
        const ask = async (verb: string, version = 'mgr-1.0', words = task): Promise<string> =>
          textOfReply(await field.ask(1, 'UMCTL', verb, version, cluster, ...words, 'old'));
        await until('handed over', () => field.isFinished(move), { timeoutMs: LATE_MS });
        for (const verb of ['PRECHECK', 'PRESWITCH', 'FINALSWITCH', 'PRECHECK']) {
          const answer = await ask(verb);
          demand(answer.startsWith('TAKEN'), `${verb} after the hand-over: ${answer}`);
          const other = await ask(
            verb,
            'mgr-1.0',
            field.taskWords({ ...move, epoch: 99 }).slice(1),
          );
          demand(other.startsWith('NOT_READY'), `${verb} of an unknown move: ${other}`);
          const old = await ask(verb, 'mgr-9.9');
          demand(!/^(OK|TAKEN|READY|FREE)/.test(old), `${verb} of another version: ${old}`);
        }
        await field.settle();
      });
    },
  },
  {
    name: 'T36',
    title: 'many commands wait for the hand-over, and half of the clients leave',
    run: async (field) => {
      const { goOn } = await beginHeldMove(field);
      const { relay } = field.station(1);
      relay.freeze();
      goOn();
      const move = field.moves[0];
      demand(move !== undefined, 'there is no move');
      await until(
        'commands wait',
        async () => {
          const phase = (await field.progress(move)).get('phase');
          return phase === 'handing' || phase === 'asking';
        },
        { timeoutMs: LATE_MS, intervalMs: 5 },
      );
      const { address } = field.station(0).relay;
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
        demand(
          echoes.every((text, i) => text === `${i}`),
          'replies are out of order',
        );
        await client.close();
      }
      await field.settle();
    },
  },
];

/** For a while nothing is made final, and clients write on. */
async function requireServedBySource(
  field: MoveField,
  move: PlannedMove,
  writers: CheckedWriter,
): Promise<void> {
  const before = writers.acknowledged;
  await wait(OUTAGE_MS);
  demand(!(await field.isFinished(move)), 'made final without the data');
  demand(writers.acknowledged > before, 'clients waited');
}
