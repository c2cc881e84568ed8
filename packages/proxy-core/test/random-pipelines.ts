// Pipelining clients on a shard whose replica freezes, and whose connections to the proxy are killed.
import { setTimeout as wait } from 'node:timers/promises';
import type { RawClient, SeededRandom } from '@undermoon/testkit';
import { begin, type Shard } from './permits.ts';
import { freeze, query } from './use-replicated.ts';

const LOST = /may have been executed|cannot reach|an earlier one in its pipeline may have failed/;
const INDEXES = [0, 1, 2, 3];
const getSize = (i: number): number => 70_000 * (1 + i * i);

/** A command, and its reply. A number stands for the counter with that index. */
type Step = readonly [line: string, reply: string | RegExp | number];

function pickSteps(random: SeededRandom, mayWrite: boolean): readonly Step[] {
  const i = random.pick(INDEXES);
  const queue = (line: string): Step[] => [
    ['MULTI', 'OK'],
    [line, 'QUEUED'],
    ['EXEC', i],
  ];
  const reads: Step[][] = [
    [[`GET hot${i}`, i]],
    [[`GET cold${i}`, `cold${i}`]],
    [[`GET big${i}`, `${i}`.repeat(getSize(i))]],
    [[`LLEN hot${i}`, /^WRONGTYPE /]],
    [[`MGET cold${i} hot${i}`, i]],
    queue(`GET hot${i}`),
    [[`EVAL_RO return(redis.error_reply(redis.call('get',KEYS[1]))) 1 hot${i}`, i]],
    [['DBSIZE', '13']],
    [
      [`WATCH cold${i}`, 'OK'],
      [`GET hot${i}`, i],
      ['UNWATCH', 'OK'],
    ],
  ];
  const writes: Step[][] = [
    [[`INCR hot${i}`, i]],
    [[`SETRANGE big${i} 0 ${i}`, `${getSize(i)}`]],
    queue(`INCR hot${i}`),
    [[`EVAL return(redis.call('incr',KEYS[1])) 1 hot${i}`, i]],
  ];
  return random.pick(mayWrite ? [...reads, ...writes] : reads);
}

/** @param limits The counters' values when the replica was frozen, or nothing while it runs. */
function isCorrect([, expected]: Step, reply: string, limits: readonly number[]): boolean {
  if (typeof expected === 'string') return reply === expected;
  if (typeof expected === 'object') return expected.test(reply);
  // A counter starts at a million times its position.
  const value = Number(/\d{7}/.exec(reply)?.[0]);
  return Math.floor(value / 1e6) === expected + 1 && value <= (limits[expected] ?? Infinity);
}

async function killConnection({ direct }: Shard, random: SeededRandom): Promise<void> {
  const list = await query(direct, 'CLIENT LIST TYPE normal');
  const ids = [...list.matchAll(/^id=(\d+) .*cmd=(?:get|incr|exec|eval|llen|mget)/gm)];
  if (ids.length > 0) await query(direct, `CLIENT KILL ID ${random.pick(ids)[1]}`);
}

/** Runs for about ten seconds. Returns the number of correct replies, and those that are wrong or unconfirmed. */
export async function runRandomPipelines(
  shard: Shard,
  random: SeededRandom,
): Promise<{ correctCount: number; problems: string[] }> {
  for (const i of INDEXES) {
    const big = `${i}`.repeat(getSize(i));
    await begin(
      shard.client,
      `SET hot${i} ${i + 1}000000`,
      `SET cold${i} cold${i}`,
      `SET big${i} ${big}`,
    ).done;
  }
  const state = { limits: [] as number[], isRunning: true, correctCount: 0 };
  const problems: string[] = [];
  const runPipeline = async (client: RawClient, mayWrite: boolean): Promise<void> => {
    const steps = Array.from({ length: 1 + random.int(6) }, () =>
      pickSteps(random, mayWrite),
    ).flat();
    const checked = steps.map(async (step) => {
      const reply = await query(client, step[0]);
      if (isCorrect(step, reply, state.limits)) state.correctCount++;
      else if (!LOST.test(reply)) problems.push(`${step[0]}: ${reply.slice(0, 100)}`);
    });
    await Promise.all(checked);
    client.forgetReceived();
  };
  const workers = Array.from({ length: 18 }, async (_, id) => {
    const { standaloneAddress } = id % 3 === 0 ? shard.replicaProxy : shard.proxy;
    const connect = () => shard.connect(standaloneAddress!);
    for (let client = await connect(); state.isRunning; await wait(random.int(30))) {
      try {
        await runPipeline(client, id % 4 === 1);
      } catch {
        // The proxy closes a client that has received a part of a lost reply.
        client = await connect();
      }
    }
  });
  for (let round = 0; round < 80; round++) {
    await wait(random.int(80));
    const thaw = freeze(shard.replica);
    await wait(5);
    const values = await query(shard.direct, 'MGET hot0 hot1 hot2 hot3');
    state.limits = values.slice(1, -1).split(' ').map(Number);
    await wait(random.int(60));
    if (random.chance(0.5)) await killConnection(shard, random);
    await wait(random.int(60));
    state.limits = [];
    thaw();
  }
  state.isRunning = false;
  await Promise.all(workers);
  return { correctCount: state.correctCount, problems };
}

/** Starts `count` requests at a fixed interval, however long they take. */
export function runAtInterval<T>(
  count: number,
  intervalMs: number,
  run: (index: number) => Promise<T>,
): Promise<T[]> {
  return Promise.all(
    Array.from({ length: count }, (_, i) => wait(intervalMs * i).then(() => run(i))),
  );
}
