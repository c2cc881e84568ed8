import { startCluster } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import type { MixCommand } from '../command-line.ts';
import { flood } from '../load.ts';
import { assignCores } from '../machine.ts';
import { listMasters, parsePort } from '../masters.ts';
import { cpuUsByThread } from '../os-counters.ts';
import { buildCluster } from '../programs.ts';
import type { LoadPart } from '../redis-benchmark.ts';
import { median } from '../statistics.ts';
import { selectByName } from '../workloads.ts';
import { computeRatio, formatMedian, interleave, selectFigure } from './interleave.ts';
import { createPart } from './mix-rows.ts';
import { type Subject, Testbed } from './testbed.ts';

const THREAD_COUNTS = [1, 2, 4];
const VARIANTS = [
  { name: 'plain', title: 'Without TLS' },
  { name: 'tls', title: 'With TLS' },
];
const COMMANDS = {
  get: ['GET', 'key:__rand_int__'],
  set: ['SET', 'key:__rand_int__', 'v'.repeat(64)],
};
const ROWS = [
  { connections: 48, pipeline: 1, requests: 20_000 },
  { connections: 48, pipeline: 16, requests: 128_000 },
  { connections: 4, pipeline: 1, requests: 5000 },
].flatMap(({ requests, ...load }) =>
  Object.entries(COMMANDS).map(([name, command]) => ({
    name: `${name}-c${load.connections}-p${load.pipeline}`,
    title: `${command[0]}, ${load.connections} clients, pipeline ${load.pipeline}`,
    part: createPart(command, load),
    requests,
  })),
);
/** Creates the keys, and lets every thread compile its own copy of the data path. */
const WARM_UP_PARTS = Object.values(COMMANDS).map((args) => createPart(args, { pipeline: 2 }));
const WARM_UP_REQUESTS = 150_000;

/** Runs `bench threads`, which has no goal. */
export async function runThreads(command: MixCommand): Promise<number> {
  const selected = selectByName(ROWS, command.only);
  const variants = selectByName(VARIANTS, command.variants, 'variant');
  if (command.isBuilt) buildCluster();
  for (const variant of variants) {
    await using testbed = new Testbed({ ...command, isBuilt: false });
    const subjects: Subject[] = [];
    for (const threads of THREAD_COUNTS)
      subjects.push(await startSubject(testbed, threads, variant.name === 'tls'));
    const rows: string[][] = [];
    for (const { title, part, requests } of selected) {
      const series = await interleave(subjects, command.rounds, (subject) =>
        takeSample(part, Math.ceil(requests * command.scale), subject),
      );
      const [single = []] = selectFigure(series, 'busiestUs');
      const cells = series.map((samples) => {
        const cpuUs = samples.map((sample) => sample.cpuUs);
        const busiestUs = samples.map((sample) => sample.busiestUs);
        const percent = Math.round(100 * computeRatio(busiestUs, cpuUs));
        return `${formatMedian(cpuUs)} µs, ${percent}% (${computeRatio(busiestUs, single).toFixed(2)})`;
      });
      const rates = selectFigure(series, 'rps').map((rps) => Math.round(median(rps) / 1000));
      rows.push([title, ...cells, rates.join(', ')]);
      process.stderr.write(`${rows.at(-1)?.join(' | ')}\n`);
    }
    const title = `${variant.title}: CPU time per request, and the busiest thread's share (its CPU time relative to a single thread's)`;
    const counts = THREAD_COUNTS.map((count) => (count === 1 ? '1 thread' : `${count} threads`));
    testbed.print([{ title, head: ['workload', ...counts, '1,000 requests/s'], rows }]);
  }
  return 0;
}

/** Starts one shard with a replica. The subject is the cluster port of the master's proxy. */
async function startSubject(testbed: Testbed, threads: number, secure: boolean): Promise<Subject> {
  const cluster = testbed.track(
    await startCluster({
      preset: 'production',
      shards: 1,
      coordinators: 1,
      secure,
      settings: { proxy: { thread_number: threads } },
    }),
  );
  await cluster.waitUntilHealthy();
  const { proxy } = requireDefined((await listMasters(cluster))[0]);
  const subject = {
    ...testbed.createSubject(parsePort(proxy.address), [proxy.pid]),
    cores: assignCores('free').rest,
    ...(secure && {
      caFile: requireDefined(cluster.credentialFiles?.tls?.caFile),
      login: { user: 'default', password: requireDefined(cluster.clientOptions.password) },
    }),
  };
  await flood(WARM_UP_PARTS, WARM_UP_REQUESTS, subject);
  return subject;
}

async function takeSample(
  part: LoadPart,
  requests: number,
  subject: Subject,
): Promise<Record<'cpuUs' | 'busiestUs' | 'rps', number>> {
  const pid = requireDefined(subject.pids[0]);
  const atStart = cpuUsByThread(pid);
  // The cost of the handshakes is measured first, and subtracted.
  if (subject.caFile !== undefined)
    await flood([{ ...part, pipeline: 1, command: ['PING'] }], 3 * part.connections, subject);
  const before = cpuUsByThread(pid);
  const { rps } = await flood([part], requests, subject);
  const costsUs = [...cpuUsByThread(pid)].map(([thread, afterUs]) => {
    const beforeUs = before.get(thread) ?? 0;
    const handshakesUs = beforeUs - (atStart.get(thread) ?? 0);
    return (afterUs - beforeUs - handshakesUs) / requests;
  });
  return { cpuUs: costsUs.reduce((sum, us) => sum + us), busiestUs: Math.max(...costsUs), rps };
}
