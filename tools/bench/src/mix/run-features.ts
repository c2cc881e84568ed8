import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createTestTls } from '@undermoon/testkit';
import type { MixCommand } from '../command-line.ts';
import { proxyFile, REPOSITORY } from '../programs.ts';
import { type ProxyPlan, startUndermoon } from '../proxy-target.ts';
import { sendRedisCommand } from '../redis-command.ts';
import { selectByName } from '../workloads.ts';
import { computeRatio, formatMedian, GoalChecker } from './interleave.ts';
import { checkRow, measureRow, sendAll } from './measure-row.ts';
import { listFillCommands, MIX_ROWS } from './mix-rows.ts';
import { type Subject, Testbed } from './testbed.ts';

const GOAL = 1.25;
const VARIANTS = [
  { name: 'database', title: 'database 1', goal: GOAL },
  { name: 'tenant', title: 'tenant', goal: GOAL },
  { name: 'acl', title: 'ACL user', goal: GOAL },
  { name: 'tls', title: 'TLS', goal: null },
] as const;

const LOGIN = { user: 'bench', password: 'bench' };
const ACL_RULES = [
  ...['b', 'big', 'd', 'list', 'm', 't', 'k'].map((prefix) => `~${prefix}:*`),
  ...['read', 'write', 'scripting', 'transaction', 'connection'].map((name) => `+@${name}`),
  '-@dangerous',
];
const SCRIPT_USERS = ['--upstream-script-users'];

/** Runs `bench features` and returns its exit code: 1 if a goal is missed. */
export async function runFeatures(command: MixCommand): Promise<number> {
  const selected = selectByName(MIX_ROWS, command.only);
  const variants = selectByName(VARIANTS, command.variants, 'variant');
  await using testbed = new Testbed(command);
  const nodes = await testbed.startValkeyCluster({ cores: testbed.cores.rest });
  const redisPorts = nodes.map(({ port }) => port);
  const names = ['plain' as const, ...variants.map(({ name }) => name)];
  const subjects: Subject[] = [];
  for (const name of names) subjects.push(await startVariant(name, testbed, redisPorts));
  for (const subject of subjects) await sendAll(subject, listFillCommands());
  process.stderr.write(`${names.join(', ')}\n`);
  const goals = new GoalChecker();
  const rows: string[][] = [];
  for (const row of selected) {
    await checkRow(row, subjects);
    const [plain = [], ...others] = await measureRow(row, subjects, command);
    const ratios = variants.map(({ goal }, i) =>
      goals.check(computeRatio(others[i] ?? [], plain), goal),
    );
    rows.push([row.title, formatMedian(plain), ...ratios]);
  }
  const titles = variants.map(({ title, goal }) =>
    goal === null ? title : `${title}, goal ${goal}`,
  );
  testbed.print({
    title: 'Proxy CPU time per request with a feature, relative to plain upstream mode',
    head: ['workload', 'plain, µs', ...titles],
    rows,
  });
  return goals.exitCode;
}

/** Starts a proxy that differs from the plain one only in the settings that the feature needs. */
async function startVariant(
  name: 'plain' | (typeof VARIANTS)[number]['name'],
  testbed: Testbed,
  redisPorts: readonly number[],
): Promise<Subject> {
  const start = async (overrides: Partial<ProxyPlan>): Promise<Subject> => {
    const plan = { program: proxyFile(REPOSITORY), cores: testbed.cores.proxy, redisPorts };
    const proxy = testbed.track(await startUndermoon({ ...plan, isUpstream: true, ...overrides }));
    return testbed.createSubject(proxy.port, [proxy.process.pid]);
  };
  switch (name) {
    case 'plain':
      return start({});
    case 'database':
      return { ...(await start({ args: ['--databases', '16'] })), database: 1 };
    case 'tenant': {
      const program = await createTenantProgram(testbed);
      const probe = ['AUTH', LOGIN.user, LOGIN.password];
      return { ...(await start({ program, probe, args: SCRIPT_USERS })), login: LOGIN };
    }
    case 'acl': {
      const subject = await start({ args: SCRIPT_USERS });
      const rules = ['on', `>${LOGIN.password}`, ...ACL_RULES];
      await sendRedisCommand(subject.port, 'ACL', 'SETUSER', LOGIN.user, ...rules);
      return { ...subject, login: LOGIN };
    }
    case 'tls': {
      const tls = await createTestTls();
      testbed.track({ stop: async () => tls[Symbol.asyncDispose]() });
      return { ...(await start({ tls })), caFile: tls.caFile };
    }
  }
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
  const program = path.join(folder, 'dist', 'cli.js');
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
