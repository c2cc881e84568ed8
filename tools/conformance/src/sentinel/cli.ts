import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import {
  exitWithUsage,
  numberArgument,
  parseToolArguments,
  SKIPPED_EXIT_CODE,
  until,
} from '@undermoon/testkit';
import { findGo, findJava, findNode, findPython, findRuby } from '../frameworks/runtimes.ts';
import { ClientProcess, type ClientProgram } from './client-process.ts';
import { type Scenario, SCENARIOS, type Step } from './scenarios.ts';
import {
  findLost,
  findMaster,
  SENTINEL_PASSWORD,
  startHosts,
  WAIT,
  waitForClients,
} from './testbed.ts';

const CLIENTS = [
  { name: 'ioredis', file: 'ioredis-load.cjs', findRuntime: findNode },
  { name: 'node-redis', file: 'node-redis-load.cjs', findRuntime: findNode },
  // It does not subscribe to +switch-master, and does not resend a command that it sent just as its proxy closed the
  // connection.
  {
    name: 'redis-py',
    file: 'redis_py_load.py',
    findRuntime: findPython,
    plannedError: /^ConnectionError: Connection closed by server/,
    plannedErrorStep: 'stop',
  },
  { name: 'go-redis', file: 'go_redis_load.go', findRuntime: findGo },
  { name: 'lettuce', file: 'lettuce_load.java', findRuntime: findJava },
  { name: 'ioredis-ro', file: 'ioredis-load.cjs', findRuntime: findNode, readsReplicas: true },
  // It closes the connection to an address that the Sentinels no longer list, which fails the command in flight or the next.
  // It does so 5 s after the event. If the proxy has stopped by then, it cancels the command that waits for the connection.
  {
    name: 'lettuce-ro',
    file: 'lettuce_load.java',
    findRuntime: findJava,
    readsReplicas: true,
    plannedError: /RedisException: Connection (?:is )?closed|CancellationException/,
  },
  // It closes its connections when the master changes, and does not resend the command in flight.
  {
    name: 'redisson',
    file: 'redisson_load.java',
    findRuntime: findJava,
    plannedError: /RedisResponseTimeoutException/,
  },
  {
    name: 'sidekiq',
    file: 'sidekiq_load.rb',
    findRuntime: findRuby,
    isQueue: true,
    resumeMsMax: 5000,
  },
  // A worker pops a task and then records it as unacknowledged. It drops the task if the server fails in between.
  {
    name: 'celery',
    file: 'celery_load.py',
    findRuntime: findPython,
    isQueue: true,
    redeliveryMs: 20_000,
    lostPerFailureMax: 1,
  },
  // A job's lock lasts 30 seconds, and two checks that are 30 seconds apart find it stalled.
  {
    name: 'bullmq',
    file: 'bullmq-load.cjs',
    findRuntime: findNode,
    isQueue: true,
    resumeMsMax: 5000,
    redeliveryMs: 90_000,
  },
];
/** Its master is on the host that has no server of the first shard, and that a scale-in therefore removes. */
const DATABASE = 2;
const RESUME_TIMEOUT_MS = 60_000;
const USAGE = `usage: pnpm conformance sentinel [CLIENT …] [--only SCENARIO,…] [--plain] [--timeouts] [--threads N]
  clients: ${CLIENTS.map(({ name }) => name).join(' ')}
  scenarios: ${SCENARIOS.map(({ name }) => name).join(' ')}`;

const { values, positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      only: { type: 'string' },
      plain: { type: 'boolean', default: false },
      timeouts: { type: 'boolean', default: false },
      threads: { type: 'string', default: '1' },
    },
  }),
);
const threads = numberArgument(USAGE, 'threads', values.threads, { isInteger: true, min: 1 });
const scenarios = select(SCENARIOS, values.only?.split(',') ?? []);
const selected = select(CLIENTS, positionals);
const programs = selected.flatMap(({ findRuntime, ...client }): ClientProgram[] => {
  const runtime = findRuntime();
  if (!('missing' in runtime)) return [{ ...client, runtime }];
  console.info(`${client.name}: skipped, ${runtime.missing}`);
  return [];
});
let failureCount = 0;
for (const scenario of scenarios) {
  // The answer depends on a hash of the addresses, which differ from cluster to cluster.
  for (let hasRun = false; !hasRun;) hasRun = await runScenario(scenario);
}
console.info(failureCount === 0 ? '\npassed' : `\n${failureCount} checks FAILED`);
process.exit(failureCount > 0 ? 1 : programs.length === selected.length ? 0 : SKIPPED_EXIT_CODE);

function select<T extends { readonly name: string }>(
  all: readonly T[],
  names: readonly string[],
): readonly T[] {
  if (names.length === 0) return all;
  return names.map(
    (name) => all.find((one) => one.name === name) ?? exitWithUsage(USAGE, `unknown name ${name}`),
  );
}

/** Returns false if the Sentinel of this cluster names a host that the scenario cannot use. */
async function runScenario(scenario: Scenario): Promise<boolean> {
  const {
    steps,
    namesDatabase = false,
    isLastSentinel = false,
    needsDatabaseHost = false,
  } = scenario;
  await using cluster = await startHosts(!values.plain, threads);
  const databaseName = `${cluster.name}-db${DATABASE}`;
  const masterName = namesDatabase ? databaseName : cluster.name;
  // The clients have the IP address of this process, so they get the same answer.
  const host = await findMaster(cluster, masterName);
  const databaseHost = await findMaster(cluster, databaseName);
  if (needsDatabaseHost && host !== databaseHost) return false;
  console.info(
    `\n${scenario.name}: the clients use ${host.host}, and database ${DATABASE} is on ${databaseHost.host}`,
  );
  const others = cluster.proxies.filter((proxy) => proxy !== host);
  const hosts = isLastSentinel ? [...others, host] : [host, ...others];
  const clients: ClientProcess[] = [];
  const failuresBefore = failureCount;
  try {
    for (const program of programs) {
      const client = new ClientProcess(program, {
        sentinels: hosts.flatMap(({ sentinelAddress }) => sentinelAddress ?? []),
        masterName,
        database: namesDatabase || program.isQueue === true ? DATABASE : 0,
        password: cluster.clientOptions.password,
        sentinelPassword: values.plain ? undefined : SENTINEL_PASSWORD,
        caFile: cluster.credentialFiles?.tls?.caFile,
        hasTimeouts: values.timeouts || steps.some(({ kind }) => kind === 'pause'),
      });
      clients.push(client);
      // Runtimes that start together starve the proxies for longer than the clients' timeouts.
      const hasStarted = (): boolean => client.version !== '' || !client.isRunning;
      await until(`${program.name} has started`, hasStarted, WAIT);
    }
    printRow(
      '',
      clients.map(({ program }) => program.name),
    );
    await checkStep(clients, { title: 'connect', kind: 'planned' }, 0, WAIT.timeoutMs);
    printRow(
      'version',
      clients.map(({ version }) => version),
    );
    for (const step of steps) {
      const startedAt = performance.now();
      await step.run(cluster, host);
      await checkStep(
        clients,
        step,
        step.kind === 'planned' ? performance.now() : startedAt,
        RESUME_TIMEOUT_MS,
      );
    }
    await checkData(cluster, host, clients, steps.filter(({ kind }) => kind !== 'planned').length);
    if (failureCount > failuresBefore) printProxyLogs(cluster);
    return true;
  } finally {
    for (const client of clients) client[Symbol.dispose]();
    await Promise.all(cluster.processes.map((one) => one.kill()));
  }
}

/** Prints the seconds until each client worked again after a failure, and the number of its failed writes. */
async function checkStep(
  clients: readonly ClientProcess[],
  { title, kind }: Omit<Step, 'run'>,
  from: number,
  timeoutMs: number,
): Promise<void> {
  const isFailure = kind !== 'planned';
  const times = await waitForClients(clients, from, timeoutMs);
  const results = clients.map((client, index) => ({
    client,
    ms: times[index] ?? null,
    errors: client.failures.splice(0),
  }));
  printRow(
    title,
    results.map(({ ms, errors }) => {
      const state = ms === null ? 'stuck' : isFailure ? `${(ms / 1000).toFixed(1)} s` : 'ok';
      return errors.length === 0 ? state : `${state} (${errors.length})`;
    }),
  );
  for (const { client, ms, errors } of results) {
    const { resumeMsMax = Infinity, plannedError, plannedErrorStep = title } = client.program;
    const knownCount = plannedErrorStep === title && plannedError?.test(errors[0] ?? '') ? 1 : 0;
    if (ms === null) fail(client, `did not work within ${timeoutMs} ms`, errors);
    else if (kind === 'kill' && ms > resumeMsMax)
      fail(client, `took more than ${resumeMsMax} ms`, errors);
    else if (!isFailure && errors.length > knownCount)
      fail(client, 'got errors from a planned operation', errors);
    else if (!isFailure)
      for (const line of errors) console.info(`    known: ${client.program.name}: ${line}`);
  }
}

async function checkData(
  cluster: LocalCluster,
  host: LocalProxy,
  clients: readonly ClientProcess[],
  faultCount: number,
): Promise<void> {
  printRow(
    'acknowledged',
    clients.map(({ acknowledged }) => String(acknowledged.length)),
  );
  const results = await Promise.all(
    clients.map(async (client) => ({ client, lost: await findLost(cluster, host, client) })),
  );
  printRow(
    'lost',
    results.map(({ lost }) => String(lost.length)),
  );
  for (const { client, lost } of results) {
    const lostMax = faultCount * (client.program.lostPerFailureMax ?? 0);
    if (lost.length > lostMax) fail(client, `lost the numbers ${lost.slice(0, 20).join(' ')}`);
  }
}

/** The files are deleted with the cluster. */
function printProxyLogs({ proxies }: LocalCluster): void {
  for (const { host, address, logFile } of proxies)
    console.info(`\nlog of proxy ${address} on ${host}:\n${readFileSync(logFile, 'utf8')}`);
}

function printRow(title: string, cells: readonly string[]): void {
  console.info(`  ${title.padEnd(14)}${cells.map((cell) => cell.padStart(11)).join(' ')}`);
}

function fail(client: ClientProcess, problem: string, errors: readonly string[] = []): void {
  failureCount++;
  console.info(`    FAILED: ${client.program.name} ${problem}`);
  for (const line of new Set([...errors, ...client.log.splice(0)])) console.info(`      ${line}`);
}
