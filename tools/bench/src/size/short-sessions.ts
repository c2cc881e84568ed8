import { readdirSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import type { LocalCluster, LocalProcess } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { RawClient, until } from '@undermoon/testkit';
import { type HeapResponses, PROBE_FLAGS } from '../allocation/heap-request.ts';
import { note } from '../failover/run-failover.ts';
import { startTrialCluster, type TrialResult, WAIT } from './trial.ts';

const PERIODS = 10;
const CLIENTS = 4;
/** Keeps the connections in TIME_WAIT well below the number of local ports. */
const PAUSE_MS = 20;
/** The growth in the second half that counts as level. In 20 minutes, a leak of 40 bytes per session exceeds it. */
const GROWTH_MAX = { bytes: 1.5e6, descriptors: 2 * CLIENTS };

type Sample = Record<keyof typeof GROWTH_MAX, number>;

/** Checks that short sessions, whose names never repeat, leave nothing behind in any process. */
export async function runShortSessions(minutes: number): Promise<TrialResult> {
  const env = {
    ...process.env,
    NODE_OPTIONS: PROBE_FLAGS.map((flag) => JSON.stringify(flag)).join(' '),
  };
  await using cluster = await startTrialCluster('sessions', { env });
  const series = new Map<LocalProcess, Sample[]>(
    [...cluster.proxies, cluster.broker, ...cluster.coordinators].map((each) => [each, []]),
  );
  let sessionCount = 0;
  for (let period = 0; period < PERIODS; period++) {
    const endsAt = performance.now() + (minutes * 60_000) / PERIODS;
    const runClient = async (): Promise<void> => {
      for (; performance.now() < endsAt; await wait(PAUSE_MS))
        await runSession(cluster, sessionCount++);
    };
    await Promise.all(Array.from({ length: CLIENTS }, runClient));
    for (const [program, samples] of series) samples.push(await takeSample(program));
    note(
      `${sessionCount} sessions: ${[...series.values()].map((samples) => formatSample(samples.at(-1))).join('; ')}`,
    );
  }
  const missedGoals: string[] = [];
  const rows = [...series].map(([{ name, kind }, samples]) => {
    const [middle, last] = [
      requireDefined(samples[PERIODS / 2 - 1]),
      requireDefined(samples.at(-1)),
    ];
    for (const unit of ['bytes', 'descriptors'] as const) {
      const growth = last[unit] - middle[unit];
      if (growth > GROWTH_MAX[unit])
        missedGoals.push(`${name} grew by ${growth} ${unit} in the second half`);
    }
    return [kind, ...[samples[0], middle, last].map(formatSample)];
  });
  const title = `Live memory and open descriptors during ${sessionCount} short sessions`;
  const head = ['', ...[PERIODS, 2, 1].map((part) => `after ${minutes / part} min`)];
  return { section: { title, head, rows }, missedGoals };
}

/** Throws on an error reply. It alternates between proxies and ports, and leaves with its subscriptions and watches in place. */
async function runSession({ proxies }: LocalCluster, id: number): Promise<void> {
  const { address, standaloneAddress } = requireDefined(proxies[id % proxies.length]);
  const isClusterPort = id % 3 === 0;
  await using client = await RawClient.connect(isClusterPort ? address : standaloneAddress);
  const key = `prefix${id}:key`;
  const commands = [
    ['HELLO', '3', 'SETNAME', `client${id}`],
    ['CLIENT', 'SETINFO', 'LIB-NAME', `library${id}`],
    ['SET', key, 'value', 'EX', '1'],
    ['EVAL', `return redis.call('GET', KEYS[1]) or ${id}`, '1', key],
    ['PUBLISH', `channel${id}`, 'message'],
    ['CLIENT', 'TRACKING', 'ON'],
    ['GET', key],
    ['SUBSCRIBE', `channel${id}`],
    ['PSUBSCRIBE', `pattern${id}*`],
    id % 4 < 2 ? ['SSUBSCRIBE', `shard${id}`] : ['WATCH', key],
  ];
  for (const command of commands) {
    const reply = await client.command(...command);
    if (reply.type === 'error' && !(isClusterPort && reply.value.startsWith('MOVED')))
      throw new Error(`${command.join(' ')} failed: ${reply.value}`);
  }
  if (id % 5 === 0) await client.send(`BLPOP queue${id} 0\r\n`);
  if (id % 7 === 0) client.reset();
}

async function takeSample(program: LocalProcess): Promise<Sample> {
  const offset = program.readLog().length;
  process.kill(program.pid, 'SIGUSR2');
  const findLine = (): string | undefined =>
    /^live memory: (.+)\n/m.exec(program.readLog().slice(offset))?.[1];
  const line = await until('the memory is logged', findLine, WAIT);
  const { heapBytes, externalBytes } = JSON.parse(line) as HeapResponses['collect'];
  return {
    bytes: heapBytes + externalBytes,
    descriptors: readdirSync(`/proc/${program.pid}/fd`).length,
  };
}

function formatSample(sample: Sample | undefined): string {
  const { bytes, descriptors } = requireDefined(sample);
  return `${(bytes / 1e6).toFixed(1)} MB, ${descriptors}`;
}
