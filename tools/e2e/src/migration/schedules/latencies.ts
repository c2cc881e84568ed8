import { setTimeout as wait } from 'node:timers/promises';
import { keySlot, RawClient } from '@undermoon/testkit';
import { fillServer } from '../key-digests.ts';
import { type MigrationTestbed, newName, textOfReply } from '../migration-testbed.ts';
import { RetryingClient } from '../retrying-client.ts';
import { ensure, isInLastQuarter, LAST_QUARTER, type Schedule } from '../schedule.ts';

const FIELDS_PER_SCRIPT = 5000;
const BUSY_MS = 1000;
/** Maximum median time for which a transfer command may block the server. */
const COMMAND_MS_MAX = 10;
const P99_MS_MAX = 50;
const GROWTH_MAX = 4;
const SAMPLES_MIN = 500;
/**
 * Commands per sample. A transfer spares clients only above 500 commands per second, which one command per
 * millisecond of sleep reaches on some machines and misses on others.
 */
const PIPELINE_LENGTH = 8;

/** A migration must not slow down other slots, and its pause must be bounded. */
export const LATENCIES: readonly Schedule[] = [
  {
    name: 'large-hash',
    title: 'a very large hash is migrated',
    testbed: { isDirect: true },
    run: async (testbed, scale) => {
      const key = nameIn(isInLastQuarter);
      const fields = 100_000 * scale;
      const fill =
        "for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('HSET', KEYS[1], i, 'value') end";
      for (let from = 0; from < fields; from += FIELDS_PER_SCRIPT) {
        await testbed.queryServer(0, 'EVAL', fill, '1', key, `${from}`, `${FIELDS_PER_SCRIPT}`);
      }
      await compareLatency(testbed, async () => {
        await testbed.plan(LAST_QUARTER, 1);
        await testbed.settle(300_000);
      });
      const found = textOfReply(await testbed.queryServer(1, 'HLEN', key));
      ensure(found === `${fields}`, `${found} of ${fields} fields`);
    },
  },
  {
    name: 'busy-handover',
    title: 'a slow command, a blocked client and pipelined commands overlap the handover',
    run: async (testbed) => {
      const key = nameIn(isInLastQuarter);
      const { address } = testbed.node(0).relay;
      await using waiting = await RawClient.connect(address);
      await using writer = await RawClient.connect(address);
      const popped = waiting.command('BLPOP', `{${key}}list`, '0');
      // A script cannot time itself, because newer servers freeze TIME while it runs.
      const slow = testbed.queryServer(0, 'DEBUG', 'SLEEP', `${BUSY_MS / 1000}`);
      const planned = testbed.plan(LAST_QUARTER, 1);
      const count = 10_000;
      await writer.send(`RPUSH {${key}}all x\r\n`.repeat(count));
      const replies = await writer.replies(count);
      await Promise.all([slow, planned]);
      await testbed.settle();
      const done = replies.filter(({ type }) => type === 'integer').length;
      const client = new RetryingClient(testbed.addresses);
      const length = textOfReply(await client.sendWithRetry('LLEN', `{${key}}all`));
      ensure(length === `${done}`, `${length} elements, ${done} were acknowledged`);
      const reply = textOfReply(await popped);
      ensure(reply.startsWith('MOVED'), `the waiting client was not redirected: ${reply}`);
      await client.close();
    },
  },
  {
    name: 'other-slots-latency',
    title: 'other slots keep their latency while many keys are transferred',
    testbed: { isDirect: true },
    run: async (testbed, scale) => {
      await fillServer(testbed, 0, { name: newName(), count: 20_000 * scale });
      await compareLatency(testbed, async () => {
        await testbed.plan(LAST_QUARTER, 1);
        await testbed.settle();
      });
      // Without clients the transfer uses larger batches, which must not block the server either.
      await testbed.queryServer(0, 'CONFIG', 'RESETSTAT');
      await testbed.plan(LAST_QUARTER - 1, 1);
      await testbed.settle();
      await assertShortCommands(testbed);
    },
  },
];

function nameIn(matchesSlot: (slot: number) => boolean): string {
  for (;;) {
    const name = newName();
    if (matchesSlot(keySlot(name))) return name;
  }
}

/**
 * Throws if `work` blocks the source server for long, or greatly increases the p99 latency of slots that do not
 * migrate.
 */
async function compareLatency(testbed: MigrationTestbed, work: () => Promise<void>): Promise<void> {
  const key = nameIn((slot) => !isInLastQuarter(slot));
  const client = new RetryingClient(testbed.addresses);
  const measure = async (isOver: () => boolean): Promise<number> => {
    const samples: number[] = [];
    while (!isOver() || samples.length < SAMPLES_MIN) {
      const since = performance.now();
      await Promise.all(
        Array.from({ length: PIPELINE_LENGTH }, () => client.sendWithRetry('GET', key)),
      );
      samples.push(performance.now() - since);
      await wait(1);
    }
    return samples.toSorted((a, b) => a - b)[Math.floor(samples.length * 0.99)] ?? 0;
  };
  // This goes first, because it also resets the command rate from which a transfer learns that there are clients.
  await testbed.queryServer(0, 'CONFIG', 'RESETSTAT');
  const before = await measure(() => true);
  const end = new AbortController();
  const ending = work().finally(() => end.abort());
  const [during] = await Promise.all([measure(() => end.signal.aborted), ending]);
  await client.close();
  await assertShortCommands(testbed);
  const limitMs = Math.max(P99_MS_MAX, GROWTH_MAX * before);
  ensure(
    during <= limitMs,
    `p99 is ${during.toFixed(1)} ms, compared with ${before.toFixed(1)} ms before`,
  );
}

/** Checks medians, because the slowest samples are dominated by scheduling noise. */
async function assertShortCommands(testbed: MigrationTestbed): Promise<void> {
  const stats = textOfReply(await testbed.queryServer(0, 'INFO', 'latencystats'));
  const medians = [...stats.matchAll(/usec_([^:]+):p50=([\d.]+)/g)];
  ensure(medians.length > 0, 'the source reported no command latencies');
  for (const [, command, us] of medians) {
    const ms = Number(us) / 1000;
    ensure(ms <= COMMAND_MS_MAX, `${command} took the source ${ms.toFixed(1)} ms`);
  }
}
