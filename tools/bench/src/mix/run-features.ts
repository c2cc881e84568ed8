import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createTestTls } from '@undermoon/testkit';
import { GoalChecker } from '../goal-checker.ts';
import type { MixCommand } from '../command-line.ts';
import { pinProcess } from '../machine.ts';
import { residentBytes } from '../os-counters.ts';
import { proxyFile, REPOSITORY } from '../programs.ts';
import { type ProxyPlan, startUndermoon } from '../proxy-target.ts';
import { sendAll, sendRedisCommand } from '../redis-command.ts';
import type { RedisInstance } from '../redis-target.ts';
import type { Section } from '../report.ts';
import { selectByName } from '../workloads.ts';
import { BULLMQ } from './applications.ts';
import { computeRatio, formatMedian, selectFigure } from './interleave.ts';
import { checkRow, measureRow } from './measure-row.ts';
import { listFillCommands, MIX_ROWS, MIX_SHARDS, type MixRow } from './mix-rows.ts';
import { measureApp } from './run-apps.ts';
import { measureScriptBytes, sumServerBytes } from './server-memory.ts';
import { type Subject, Testbed } from './testbed.ts';

interface Variant {
  readonly name: string;
  readonly title: string;
  readonly feature?: 'acl' | 'tenant' | 'tls';
  readonly database?: number;
}

/** A variant with its own proxy and servers. */
type Setup = Variant & Subject & { readonly serverPorts: readonly number[] };

const PLAIN: Variant = { name: 'plain', title: 'database 0' };
const VARIANTS: readonly Variant[] = [
  { name: 'database', title: 'database 1', database: 1 },
  { name: 'acl', title: 'ACL user', feature: 'acl' },
  { name: 'acl-database', title: 'ACL user, database 1', feature: 'acl', database: 1 },
  { name: 'tenant', title: 'tenant', feature: 'tenant' },
  { name: 'tenant-database', title: 'tenant, database 1', feature: 'tenant', database: 1 },
  { name: 'tls', title: 'TLS', feature: 'tls' },
];

/** Maximum CPU time of the proxy, relative to `PLAIN`. TLS has no goal. */
const PROXY_GOAL = 1.25;
/** Maximum CPU time per job and memory per script of the servers, relative to one server without a proxy. */
const UNWRAPPED_GOALS = { cpu: 1.3, memory: 1.5 };
const WRAPPED_GOALS = { cpu: 2, memory: 5 };

const LOGIN = { user: 'bench', password: 'bench' };
const ACL_RULES = [
  ...['b', 'big', 'd', 'list', 'm', 't', 'k', '{?}'].map((prefix) => `~${prefix}:*`),
  ...['read', 'write', 'scripting', 'transaction', 'connection'].map((name) => `+@${name}`),
  '-@dangerous',
  '+info',
];

/** Runs `bench features` and returns its exit code: 1 for a regression or an error. */
export async function runFeatures(command: MixCommand): Promise<number> {
  const selected = selectByName([...MIX_ROWS, BULLMQ], command.only);
  const variants = [PLAIN, ...selectByName(VARIANTS, command.variants, 'variant')];
  await using testbed = new Testbed(command);
  const setups: Setup[] = [];
  for (const variant of variants) setups.push(await startVariant(variant, testbed));
  process.stderr.write(`${variants.map(({ name }) => name).join(', ')}\n`);
  const goals = new GoalChecker('features');
  const sections: Section[] = [];
  const rows = MIX_ROWS.filter((row) => selected.includes(row));
  if (rows.length > 0) sections.push(await measureCommands(rows, setups, command, goals));
  if (selected.includes(BULLMQ))
    sections.push(await measureScripts(testbed, setups, command, goals));
  testbed.print(sections);
  return goals.finish();
}

async function measureCommands(
  selected: readonly MixRow[],
  setups: readonly Setup[],
  command: MixCommand,
  goals: GoalChecker,
): Promise<Section> {
  for (const setup of setups) await sendAll(setup, listFillCommands());
  const rows: string[][] = [];
  for (const row of selected) {
    await checkRow(row, setups);
    const { cpuUs, serverCpuUs } = await measureRow(row, setups, command);
    const cells = setups.map(({ name, feature }, i) => {
      const format = (series: number[][], goal: number | null): string => {
        const [plain = [], own = []] = [series[0], series[i]];
        return i === 0
          ? `${formatMedian(own)} µs`
          : goals.check(`${row.name}, ${name}`, computeRatio(own, plain), goal);
      };
      return `${format(cpuUs, feature === 'tls' ? null : PROXY_GOAL)} / ${format(serverCpuUs, null)}`;
    });
    rows.push([row.title, ...cells]);
  }
  const memory = setups.map(async ({ pids: [pid = 0], serverPorts }) =>
    [residentBytes(pid), await sumServerBytes(serverPorts)]
      .map((bytes) => (bytes / 2 ** 20).toFixed(1))
      .join(' / '),
  );
  return {
    title: `CPU time per request of the proxy / the servers, relative to database 0 (the proxy's goal: ${PROXY_GOAL})`,
    head: ['workload', ...setups.map(({ title }) => title)],
    rows: [...rows, ['memory afterwards, MiB', ...(await Promise.all(memory))]],
  };
}

async function measureScripts(
  testbed: Testbed,
  proxied: readonly Setup[],
  command: MixCommand,
  goals: GoalChecker,
): Promise<Section> {
  const server = await testbed.startServer(testbed.cores.rest);
  const direct = { ...testbed.createSubject(server.port, []), ...describeServers([server]) };
  const setups: Setup[] = [
    { name: 'direct', title: 'one server, no proxy', ...direct },
    ...proxied,
  ];
  const scriptBytes: number[] = [];
  for (const setup of setups) scriptBytes.push(await measureScriptBytes(setup, setup.serverPorts));
  pinProcess(process.pid, testbed.cores.rest);
  const series = await measureApp(BULLMQ, setups, command);
  const cpuUs = selectFigure(series, 'cpuUs');
  const serverCpuUs = selectFigure(series, 'serverCpuUs');
  const rows = setups.map(({ name, title, feature, database }, i) => {
    const goal = database === undefined || feature === 'tenant' ? WRAPPED_GOALS : UNWRAPPED_GOALS;
    const [serverUs = [], bytes = Number.NaN] = [serverCpuUs[i], scriptBytes[i]];
    return [
      title,
      formatMedian(cpuUs[i] ?? []),
      formatMedian(serverUs),
      goals.check(`job CPU time, ${name}`, computeRatio(serverUs, serverCpuUs[0] ?? []), goal.cpu),
      (bytes / 1000).toFixed(2),
      goals.check(`script memory, ${name}`, computeRatio([bytes], scriptBytes), goal.memory),
      i === 0 ? '' : `${goal.cpu} and ${goal.memory}`,
    ];
  });
  const figures = ['proxy, µs per job', 'servers, µs per job', 'ratio', 'kB per script', 'ratio'];
  return {
    title: 'CPU time per BullMQ job and server memory per generated script, with hash tags',
    head: ['variant', ...figures, 'goals'],
    rows,
  };
}

/** Starts a proxy with four masters. It differs from the plain one only in the settings that the feature needs. */
async function startVariant(variant: Variant, testbed: Testbed): Promise<Setup> {
  const { cores } = testbed;
  const servers: RedisInstance[] = [];
  while (servers.length < MIX_SHARDS) servers.push(await testbed.startServer(cores.rest));
  const start = async (overrides: Partial<ProxyPlan>): Promise<Setup> => {
    const redisPorts = servers.map(({ port }) => port);
    const plan = { program: proxyFile(REPOSITORY), cores: cores.proxy, redisPorts };
    const proxy = testbed.track(
      await startUndermoon({ ...plan, isStandalone: true, ...overrides }),
    );
    const subject = testbed.createSubject(proxy.port, [proxy.process.pid]);
    return { ...variant, ...subject, ...describeServers(servers) };
  };
  if (variant.feature === undefined) return start({});
  switch (variant.feature) {
    case 'tenant': {
      const program = await createTenantProgram(testbed);
      const probe = ['AUTH', LOGIN.user, LOGIN.password];
      const controlPassword = 'control-password-of-the-benchmark';
      return { ...(await start({ program, probe, controlPassword })), login: LOGIN };
    }
    case 'acl': {
      const setup = await start({});
      const rules = ['on', `>${LOGIN.password}`, ...ACL_RULES];
      await sendRedisCommand(setup.port, 'ACL', 'SETUSER', LOGIN.user, ...rules);
      return { ...setup, login: LOGIN };
    }
    case 'tls': {
      const tls = await createTestTls();
      testbed.track({ stop: async () => tls[Symbol.asyncDispose]() });
      return { ...(await start({ tls })), caFile: tls.caFile };
    }
  }
}

function describeServers(servers: readonly RedisInstance[]) {
  return {
    serverPids: servers.map((server) => server.process.pid),
    serverPorts: servers.map(({ port }) => port),
  };
}

/**
 * Copies the built proxy and adds an `authenticate` callback, for which the command has no setting. A program that
 * embeds the library would also differ in its bundling, V8 flags and socket options.
 */
async function createTenantProgram(testbed: Testbed): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-bench-tenant-'));
  testbed.track({ stop: () => rm(folder, { recursive: true }) });
  const app = path.join(REPOSITORY, 'apps', 'undermoon-proxy');
  for (const name of ['package.json', 'node_modules']) {
    await symlink(path.join(app, name), path.join(folder, name));
  }
  await cp(path.join(app, 'dist'), path.join(folder, 'dist'), { recursive: true });
  const program = path.join(folder, 'dist', 'program.js');
  const source = await readFile(program, 'utf8');
  const patched = source.replace(
    /\.\.\.toProxyOptions\(\w+\),/,
    "$& authenticate: () => ({ keyPrefix: 'acme:' }),",
  );
  if (patched === source)
    throw new Error('cannot add a tenant: the proxy does not call toProxyOptions');
  await writeFile(program, patched);
  return program;
}
