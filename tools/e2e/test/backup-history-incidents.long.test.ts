// The situations in which people need a backup. The rule: exit 0 means exactly the planned data, and both the data and
// the plan are compared with what the clients wrote.
import path from 'node:path';
import { exportBackup } from '@undermoon/backup';
import { createProxyServer } from '@undermoon/proxy-core';
import { buildSlowScript, freePorts, seededRandom, startRedis, until } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { BackupShell, findOffer, type Outcome } from '../src/backup/backup-shell.ts';
import { Archivers, WAIT } from '../src/backup/backup-testbed.ts';
import {
  countKeys,
  createState,
  type KeyPredicate,
  Ledger,
  selectKeys,
} from '../src/backup/ledger.ts';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import type { Span } from '../src/backup/recorded-writes.ts';
import { clusterDocument } from '../src/broker-http.ts';
import { type Contents, readContents, withClient } from '../src/chaos/contents.ts';
import { getKeySlot } from '../src/databases.ts';
import { queryText } from '../src/query-node.ts';
import { killAll, startIdleCluster } from '../src/test-cluster.ts';
import { printedSeed, useCluster } from './use-cluster.ts';

const AT_FLAG = /--at \S+Z/;
/** Longer than the five seconds that make a gap. */
const GAP_MS = 5500;
const SLOW_SCRIPT = buildSlowScript(700);

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });
const random = seededRandom(printedSeed('backup incidents'));
const running = useCluster(() => startIdleCluster({ spareProxies: 0 }));
let archivers: Archivers;
let ledger: Ledger;

beforeEach(async ({ task, onTestFailed }) => {
  const cluster = running();
  await Promise.all(cluster.processes.map((process) => process.start()));
  await cluster.waitUntilHealthy(WAIT);
  await withClient(cluster.url, (client) => client.flushall());
  archivers = new Archivers(cluster);
  ledger = new Ledger(cluster.url, random.fork(task.name));
  onTestFailed(() => console.error(archivers.log.join('\n')));
  await archivers.init();
  await ledger.write();
  archivers.start();
  await archivers.waitForNewPoint();
  await ledger.write();
  await archiveAll();
});
afterEach(() => archivers.stop());

/** Waits for a point with all writes so far. The first may have been sampled before this call. */
async function archiveAll(): Promise<void> {
  await archivers.waitForNewPoint();
  await archivers.waitForNewPoint();
}

function openShell(archive = archivers.archive): BackupShell {
  return new BackupShell(running(), archive);
}

function expectSuccess({ code, text, planned }: Outcome, written: Contents): void {
  expect(code, text).toBe(0);
  expect(planned, text).toEqual(countKeys(written));
}

async function expectExport(shell: BackupShell, flags: string, data: Contents): Promise<Outcome> {
  const outcome = await shell.export(flags);
  expectSuccess(outcome, data);
  expect(outcome.contents, outcome.text).toEqual(data);
  return outcome;
}

/** Fetches the shard of a key in database 0. Its servers start with the master. */
async function fetchShard(key: string): Promise<{ servers: string[]; has: KeyPredicate }> {
  const { nodes } = await clusterDocument(running().brokerUrl, running().name);
  const findMaster = (database: number, name: string) => {
    const slot = getKeySlot(database, name);
    return nodes.find(({ slots }) =>
      slots.flatMap((one) => one.range_list).some(([from, to]) => from <= slot && slot <= to),
    )!;
  };
  const master = findMaster(0, key);
  return {
    servers: [master.address, ...master.repl.peers.map((peer) => peer.node_address)],
    has: (database, name) => findMaster(database, name) === master,
  };
}

function flush(command: string, database: number, url = running().url): Promise<unknown> {
  return withClient(url, (client) => Promise.all([client.select(database), client.call(command)]));
}

async function flushAsTenant(name: string): Promise<void> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  await using gateway = createProxyServer({
    address,
    upstream: running().url,
    authenticate: ({ username }) => ({ keyPrefix: `${username}:` }),
  });
  await gateway.listen();
  await flush('FLUSHDB', 0, `redis://${name}:token@${address}`);
}

const FLUSHES = {
  'FLUSHDB of database 3': { run: () => flush('FLUSHDB', 3), has: (database) => database === 3 },
  'FLUSHDB of database 0': { run: () => flush('FLUSHDB', 0), has: (database) => database === 0 },
  'FLUSHDB of a tenant': {
    run: () => flushAsTenant('acme'),
    has: (database, key) => database === 0 && key.startsWith('acme:'),
  },
  FLUSHALL: { run: () => flush('FLUSHALL', 0), has: () => true },
} satisfies Record<string, { run: () => Promise<unknown>; has: KeyPredicate }>;

it.for([
  ['FLUSHDB of database 3', 'running'],
  ['FLUSHDB of database 0', 'running'],
  ['FLUSHDB of a tenant', 'running'],
  ['FLUSHDB of a tenant', 'away'],
  ['FLUSHALL', 'away'],
] as const)('the printed command undoes only %s, with the archiver %s', async ([name, state]) => {
  if (state === 'away') {
    await archivers.stop();
    const stoppedAt = Date.now();
    await until('there is a gap', () => Date.now() > stoppedAt + GAP_MS, WAIT);
  }
  await ledger.write();
  await FLUSHES[name].run();
  const flushed = ledger.remove(FLUSHES[name].has);
  // Keys that are deleted elsewhere must stay deleted, and those that are written again must keep their new values.
  await ledger.write();
  if (state === 'away') archivers.start();
  await archiveAll();

  const shell = openShell();
  const log = await shell.run('undermoon backup log archive --command flushall');
  const undo = await shell.run(findOffer(log, /^ +undermoon backup restore .*/m));
  const missing = new Map([...flushed].filter(([id]) => !ledger.contents.has(id)));
  const skipped = [...flushed.keys()].filter((id) => !missing.has(id));
  expect(undo.code, undo.text).toBe(skipped.length > 0 ? 3 : 0);
  expect(undo.planned, undo.text).toEqual(countKeys(missing));
  const named = skipped.filter((id) => undo.text.includes(`"${id.replace(/^\d+\//, '')}"`));
  expect(named.length, undo.text).toBeGreaterThanOrEqual(Math.min(10, skipped.length));
  expect(Number(/restore skips (\d+) key/.exec(undo.text)?.[1] ?? 0)).toBe(skipped.length);
  ledger.add(missing);
  expect(await readContents(running().url)).toEqual(ledger.contents);
});

it('a script with set_repl costs only its own key, and only until a new snapshot', async () => {
  const script = `redis.call('SET', KEYS[1], 'text')
    redis.set_repl(redis.REPL_NONE) redis.call('DEL', KEYS[1]) redis.set_repl(redis.REPL_ALL)
    redis.call('RPUSH', KEYS[1], 'item')`;
  const listTimelines = () =>
    new Set(archivers.archive.listMarks().map(({ timeline }) => timeline));
  const [others, timelines] = [ledger.contents, listTimelines()];
  // The second write has a position between the script and the snapshot.
  await withClient(running().url, (client) =>
    Promise.all([client.eval(script, 1, 'scripted'), client.set('{scripted}next', '1')]),
  );
  ledger.add(new Map([['0/scripted', createState(['item'])]]));
  ledger.add(new Map([['0/{scripted}next', createState('1')]]));
  await until('a point has a new snapshot', () => !listTimelines().isSubsetOf(timelines), WAIT);
  await ledger.write();
  await archiveAll();

  const shell = openShell();
  const log = await shell.run("undermoon backup log archive --key '{scripted}next'");
  const { code, text, contents } = await shell.export(findOffer(log, /--before \S+/));
  expect(code, text).toBe(3);
  expect(text.match(/left out \w+ on \S+/g)).toEqual(['left out RPUSH on "scripted"']);
  expect(selectKeys(contents, (_, key) => key !== 'scripted')).toEqual(others);
  await expectExport(shell, '', ledger.contents);
});

it('no point loses a job that moves between shards during a slow command', async () => {
  const [source, destination] = ['{b}queue', '{a}working'];
  const [from, to] = [await fetchShard(source), await fetchShard(destination)];
  expect(from.servers).not.toEqual(to.servers);
  const jobs = Array.from({ length: 5000 }, (_, job) => `${job}`);
  const moves = new Map<string | null, Span>();
  const state = { isMoving: true };
  await withClient(running().url, (client) => client.rpush(source, ...jobs));
  await archiveAll();
  const startedAt = Date.now();
  const workers = Array.from({ length: 4 }, () =>
    withClient(running().url, async (client) => {
      while (state.isMoving && !moves.has(null)) {
        const sentAt = Date.now();
        moves.set(await client.rpoplpush(source, destination), { from: sentAt, to: Date.now() });
      }
    }),
  );
  const instants: number[] = [];
  for (const { servers } of [to, from]) {
    await archivers.waitForNewPoint();
    await queryText(servers[0]!, 'EVAL', SLOW_SCRIPT, '0');
    instants.push(Date.now() - 100);
  }
  await archivers.waitForNewPoint();
  state.isMoving = false;
  await Promise.all(workers);
  await archivers.stop();

  const { archive } = archivers;
  const points = archive.listPointTimes().filter((time) => time > startedAt);
  for (const at of [...instants, ...points.slice(0, 30)]) {
    await using server = await startRedis();
    const file = path.join(server.dataDir, 'dump.rdb');
    const engine = running().engine.file;
    const { plan } = await exportBackup({ ...archive.connect(), at, file, engine });
    await server.restart();
    const [queued, working, size] = await withClient(
      server.address,
      async (client) =>
        [
          new Set(await client.lrange(source, 0, -1)),
          new Set(await client.lrange(destination, 0, -1)),
          await client.dbsize(),
        ] as const,
    );
    const { startTime, time } = plan.marks[0]!;
    const lost = jobs.filter((job) => !queued.has(job) && !working.has(job));
    const misplaced = jobs.filter((job) => {
      const move = moves.get(job);
      if (move === undefined || move.from > time) return !queued.has(job) || working.has(job);
      return move.to < startTime && (queued.has(job) || !working.has(job));
    });
    expect({ lost, misplaced }, JSON.stringify(plan.marks)).toEqual({ lost: [], misplaced: [] });
    const keys = countKeys(ledger.contents)[0]! + Math.sign(queued.size) + Math.sign(working.size);
    expect([plan.databases[0]?.keys, size, plan.leftOut]).toEqual([keys, keys, []]);
  }
});

it('a lost last index is reported, instead of giving older data', async () => {
  const older = ledger.contents;
  await archivers.stop();
  const kept = new Set(archivers.archive.list('index/'));
  await ledger.write();
  archivers.start();
  await archivers.waitForNewPoint();
  await archivers.stop();
  const archive = new MemoryArchive(archivers.archive);
  // Merged deltas do not last.
  for (const name of [...archive.list('index/'), ...archive.list('deltas/')])
    if (!kept.has(name)) archive.objects.delete(name);

  const shell = openShell(archive);
  const verification = await shell.run('undermoon backup verify archive');
  expect(verification).toMatchObject({
    code: 1,
    text: expect.stringContaining('index/') as unknown,
  });
  const refusal = await shell.export();
  expect([refusal.code, refusal.contents.size], refusal.text).toEqual([1, 0]);
  await expectExport(shell, findOffer(refusal, AT_FLAG), older);
});

it('an altered object is reported unasked, and later points do not need it', async () => {
  const name = random.fork('altered').pick(archivers.archive.list('snapshots/'));
  const snapshots = archivers.countSnapshots();
  archivers.archive.alter(name);
  const refusal = await openShell().export();
  expect([refusal.code, refusal.contents.size], refusal.text).toEqual([1, 0]);
  expect(refusal.text).toContain(name);

  await until('there is a new snapshot', () => archivers.countSnapshots() > snapshots, WAIT);
  await ledger.write();
  await archiveAll();
  const shell = openShell();
  await expectExport(shell, '', ledger.contents);
  expect((await shell.run('undermoon status --json')).text).toContain('BACKUP_DAMAGED');
});

it('there is no default point after all servers have lost their data', async () => {
  const cluster = running();
  const servers = cluster.proxies.flatMap(({ redis }) => redis);
  await killAll(servers);
  await Promise.all(servers.map((server) => server.start()));
  await cluster.waitUntilHealthy(WAIT);
  const lost = ledger.remove(() => true);
  await ledger.write((database) => database === 0);
  await archiveAll();

  const shell = openShell();
  const command = `undermoon backup restore archive ${cluster.name} --on-conflict replace --yes`;
  const refusal = await shell.run(command);
  expect(refusal.code, refusal.text).toBe(1);
  expect(await readContents(cluster.url)).toEqual(ledger.contents);
  expectSuccess(await shell.run(`${command} ${findOffer(refusal, AT_FLAG)}`), lost);
  ledger.add(lost);
  expect(await readContents(cluster.url)).toEqual(ledger.contents);
});

it('the plan names the newer data that a shard wrote while another was down', async () => {
  const [down, healthy] = [await fetchShard('a'), await fetchShard('b')];
  const older = ledger.contents;
  await killAll(running().processes.filter(({ address }) => down.servers.includes(address)));
  // A round that has sampled the dead shard already may still sample the other.
  const waitForMark = (since = Date.now()): Promise<unknown> =>
    until('a mark', () => archivers.archive.listMarks().some((m) => m.startTime > since), WAIT);
  await waitForMark();
  await ledger.write(healthy.has);
  await waitForMark();

  const shell = openShell();
  const { text } = await expectExport(shell, '', older);
  const { shard } = archivers.archive.listMarks().at(-1)!;
  expect(text.match(/newer data of shard \d+/g)).toEqual([`newer data of shard ${shard}`]);
  await expectExport(shell, '--allow-stale', ledger.contents);
});
