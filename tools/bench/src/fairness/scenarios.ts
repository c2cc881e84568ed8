import { setTimeout as sleep } from 'node:timers/promises';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { sendAll } from '../redis-command.ts';
import { median } from '../statistics.ts';
import { observe, runJob, type Sample } from './clients.ts';
import { type Subject, VALUE } from './subjects.ts';

const JOB_COUNT = 4;
/** About three times what a server reads from one connection before it turns to the next, which is 16 KiB. */
const JOB_COMMANDS = 1000;
const COMMAND_MS = 1.2;
const EMPTY = '*0\r\n';
const PIPELINE_COMMANDS = 50_000;
const STALL_MS = 2000;
/** Several clients per shard, so that they cover all connections of a pool. */
const STALL_CLIENTS = 3;

interface Workload {
  readonly title: string;
  /** `fraction` shortens the sample. */
  takeSample(subject: Subject, fraction: number): Promise<Sample>;
}

export interface Scenario {
  readonly name: string;
  readonly hasLink: boolean;
  /** Upper limits for undermoon. Ratios are relative to the plain server. */
  readonly goals: Partial<Record<'slowestMs' | 'slowestRatio' | 'durationRatio', number>>;
  prepare(subjects: readonly Subject[], scale: number): Workload | Promise<Workload>;
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'batch',
    hasLink: false,
    goals: { slowestRatio: 0.25, durationRatio: 1.15 },
    prepare: prepareBatch,
  },
  { name: 'stall', hasLink: false, goals: { slowestMs: STALL_MS / 10 }, prepare: prepareStall },
  { name: 'link-batch', hasLink: true, goals: { durationRatio: 1.15 }, prepare: prepareBatch },
  { name: 'link-get', hasLink: true, goals: {}, prepare: preparePipeline },
];

/** The jobs intersect two disjoint sets, which is slow and has a short reply. nutcracker lacks `SINTERCARD`. */
async function prepareBatch(subjects: readonly Subject[], scale: number): Promise<Workload> {
  const plain = requireDefined(subjects[0]);
  const members = await calibrateSetSize(plain);
  for (const subject of subjects) await createSets(subject, members);
  const count = Math.ceil(JOB_COMMANDS * scale);
  const kibibytes = Math.round((count * encodeCommand(buildIntersection(plain)).length) / 1024);
  return {
    title: `${JOB_COUNT} jobs that each pipeline ${count} commands (${kibibytes} KiB) of about ${COMMAND_MS} ms`,
    takeSample: (subject, fraction) =>
      observeJobs(
        subject,
        JOB_COUNT,
        buildIntersection(subject),
        EMPTY,
        Math.ceil(count * fraction),
      ),
  };
}

/** Returns the size at which an intersection takes `COMMAND_MS`. It takes two steps, because the cost is not linear. */
async function calibrateSetSize(subject: Subject): Promise<number> {
  const count = 100;
  let members = 10_000;
  for (let step = 0; step < 2; step++) {
    await createSets(subject, members);
    const timesMs: number[] = [];
    while (timesMs.length < 5) {
      const startedAt = performance.now();
      await runJob(subject.server.port, buildIntersection(subject), EMPTY, count);
      timesMs.push((performance.now() - startedAt) / count);
    }
    members = Math.round((members * COMMAND_MS) / median(timesMs));
  }
  return members;
}

function buildIntersection({ setKey }: Subject): string[] {
  return ['SINTER', setKey, `${setKey}2`];
}

/** Writes directly to the server, because nutcracker could send the second set to another one. */
function createSets(subject: Subject, members: number): Promise<void> {
  const commands = buildIntersection(subject)
    .slice(1)
    .flatMap((key, set) => [
      ['DEL', key],
      ['SADD', key, ...Array.from({ length: members }, (_, member) => `${set}:${member}`)],
    ]);
  return sendAll(subject.server, commands);
}

function preparePipeline(_subjects: readonly Subject[], scale: number): Workload {
  const count = Math.ceil(PIPELINE_COMMANDS * scale);
  const reply = `$${VALUE.length}\r\n${VALUE}\r\n`;
  return {
    title: `One job that pipelines ${count} GETs`,
    takeSample: (subject) => observeJobs(subject, 1, ['GET', subject.busy.key], reply, count),
  };
}

async function observeJobs(
  { title, busy, relay }: Subject,
  jobs: number,
  args: readonly string[],
  reply: string,
  count: number,
): Promise<Sample> {
  const relayedBytesMin = (relay?.passedBytes.up ?? 0) + jobs * count * encodeCommand(args).length;
  const sample = await observe([busy], () =>
    Array.from({ length: jobs }, () => runJob(busy.port, args, reply, count)),
  );
  if (relay !== null && sample.errors.length === 0 && relay.passedBytes.up < relayedBytesMin)
    throw new Error(`${title}: the jobs bypassed the slow link`);
  return sample;
}

function prepareStall(): Workload {
  return {
    title: `Another shard stalls for ${STALL_MS} ms`,
    async takeSample({ busy, idle, server }, fraction) {
      const stall = async (): Promise<void> => {
        const clients = Array.from({ length: STALL_CLIENTS }, () => busy);
        const { errors } = await observe(clients, () => [freeze(server.pid, STALL_MS * fraction)]);
        if (errors.length > 0) throw new Error(`on the stalled shard: ${errors[0]}`);
      };
      const bystanders = Array.from({ length: STALL_CLIENTS }, () => idle);
      return observe(bystanders, () => [stall()]);
    },
  };
}

async function freeze(pid: number, durationMs: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  await sleep(durationMs);
  process.kill(pid, 'SIGCONT');
}
