import { setTimeout as wait } from 'node:timers/promises';
import { keySlot, RawClient } from '@undermoon/testkit';
import { fillServer } from '../key-facts.ts';
import { type MoveField, newName, textOfReply } from '../move-field.ts';
import { MovingClient } from '../moving-client.ts';
import { demand, isInLastQuarter, LAST_QUARTER, type Schedule } from '../schedule.ts';

const FIELDS_PER_SCRIPT = 5000;
const BUSY_MS = 1000;
/** So long may a server stand still for a usual command of the copy. */
const COMMAND_MS_MAX = 10;
const P99_MS_MAX = 50;
const GROWTH_MAX = 4;
const SAMPLES_MIN = 500;

/** Others must not notice, and the pause has a limit. */
export const LATENCIES: readonly Schedule[] = [
  {
    name: 'T25',
    title: 'one hash has very many fields',
    field: { isDirect: true },
    run: async (field, scale) => {
      const key = nameIn(isInLastQuarter);
      const fields = 100_000 * scale;
      const fill =
        "for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('HSET', KEYS[1], i, 'value') end";
      for (let from = 0; from < fields; from += FIELDS_PER_SCRIPT) {
        await field.askServer(0, 'EVAL', fill, '1', key, `${from}`, `${FIELDS_PER_SCRIPT}`);
      }
      await compareLatency(field, async () => {
        await field.plan(LAST_QUARTER, 1);
        await field.settle(300_000);
      });
      const found = textOfReply(await field.askServer(1, 'HLEN', key));
      demand(found === `${fields}`, `${found} of ${fields} fields`);
    },
  },
  {
    name: 'T35',
    title: 'at the hand-over a script runs, a client waits for a list, and commands are on the way',
    run: async (field) => {
      const key = nameIn(isInLastQuarter);
      const { address } = field.station(0).relay;
      await using waiting = await RawClient.connect(address);
      await using writer = await RawClient.connect(address);
      const popped = waiting.command('BLPOP', `{${key}}list`, '0');
      const busy = `local from = redis.call('TIME') repeat local now = redis.call('TIME')
        until (now[1] - from[1]) * 1000 + (now[2] - from[2]) / 1000 > ${BUSY_MS}`;
      const script = field.askServer(0, 'EVAL', busy, '0');
      const planned = field.plan(LAST_QUARTER, 1);
      const count = 10_000;
      await writer.send(`RPUSH {${key}}all x\r\n`.repeat(count));
      const replies = await writer.replies(count);
      await Promise.all([script, planned]);
      await field.settle();
      const done = replies.filter(({ type }) => type === 'integer').length;
      const client = new MovingClient(field.addresses);
      const length = textOfReply(await client.sure('LLEN', `{${key}}all`));
      demand(length === `${done}`, `${length} elements, ${done} were acknowledged`);
      demand(
        textOfReply(await popped).startsWith('MOVED'),
        'the waiting client was not redirected',
      );
      await client.close();
    },
  },
  {
    name: 'T43',
    title: 'clients of other slots while very many keys are copied',
    field: { isDirect: true },
    run: async (field, scale) => {
      await fillServer(field, 0, { name: newName(), count: 20_000 * scale });
      await compareLatency(field, async () => {
        await field.plan(LAST_QUARTER, 1);
        await field.settle();
      });
    },
  },
];

function nameIn(isWanted: (slot: number) => boolean): string {
  for (;;) {
    const name = newName();
    if (isWanted(keySlot(name))) return name;
  }
}

/** Throws when the source's server stands still for long, or a client of slots that stay has to wait much longer during `work` than before. */
async function compareLatency(field: MoveField, work: () => Promise<void>): Promise<void> {
  const key = nameIn((slot) => !isInLastQuarter(slot));
  const client = new MovingClient(field.addresses);
  const measure = async (isOver: () => boolean): Promise<number> => {
    const samples: number[] = [];
    while (!isOver() || samples.length < SAMPLES_MIN) {
      const since = performance.now();
      await client.sure('GET', key);
      samples.push(performance.now() - since);
      await wait(1);
    }
    return samples.toSorted((a, b) => a - b)[Math.floor(samples.length * 0.99)] ?? 0;
  };
  const before = await measure(() => true);
  await field.askServer(0, 'CONFIG', 'RESETSTAT');
  const end = new AbortController();
  const ending = work().finally(() => end.abort());
  const [during] = await Promise.all([measure(() => end.signal.aborted), ending]);
  await client.close();
  await requireShortCommands(field);
  const most = Math.max(P99_MS_MAX, GROWTH_MAX * before);
  demand(during <= most, `99 % within ${during.toFixed(1)} ms, ${before.toFixed(1)} ms before`);
}

/** Half of them: the longest are those during which the machine did something else. */
async function requireShortCommands(field: MoveField): Promise<void> {
  const stats = textOfReply(await field.askServer(0, 'INFO', 'latencystats'));
  const medians = [...stats.matchAll(/usec_([^:]+):p50=([\d.]+)/g)];
  demand(medians.length > 0, 'the source reported no command latencies');
  for (const [, command, us] of medians) {
    const ms = Number(us) / 1000;
    demand(ms <= COMMAND_MS_MAX, `${command} took the source ${ms.toFixed(1)} ms`);
  }
}
