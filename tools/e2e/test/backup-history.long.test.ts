import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { changeKeyPrefixes, drainProxy, undrainProxy } from '@undermoon/admin';
import { type Mark, restoreBackup, verifyBackup } from '@undermoon/backup';
import { findEngine, RawClient, seededRandom, startRedis, until } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  archiveNewWrites,
  type BackupTestbed,
  startTestbed,
  WAIT,
} from '../src/backup/backup-testbed.ts';
import { compareData, compareExport, findMark } from '../src/backup/compare-restore.ts';
import {
  delayCommit,
  fetchMasters,
  loseArchivedWrites,
  overflowBacklogs,
  restartEmpty,
  scale,
} from '../src/backup/faults.ts';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import { GROUPS, type Span, TTL_MS_MAX } from '../src/backup/recorded-writes.ts';
import { clusterDocument } from '../src/broker-http.ts';
import { withClient } from '../src/chaos/contents.ts';
import { getKeySlot } from '../src/databases.ts';
import { queryText } from '../src/query-node.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { printedSeed } from './use-cluster.ts';

const random = seededRandom(printedSeed('backup history'));
const SHAPES = [
  { shards: 3, replicas: 1 },
  { shards: 2, replicas: 2 },
] as const;
/** Database 1 moves in both migrations only if the cluster starts with three shards. */
const VARIANTS = [
  { name: 'database 0', database: 0, shape: random.fork('shape').pick(SHAPES) },
  { name: 'database 1', database: 1, shape: SHAPES[0] },
];
const HOUR_MS = 3_600_000;
/** A longer time without a point is a gap. */
const POINT_AGE_MAX_MS = 5000;
const engine = findEngine().path;
let testbed: BackupTestbed;
interface RecordedPhase extends Span {
  readonly newSnapshots: number;
  /** What a disaster at its end would have left. */
  readonly archive: MemoryArchive;
}
const spans = new Map<string, RecordedPhase>();
/** Points in time that are too short-lived to leave to chance. */
const points = { inOutage: 0, withLostWrites: 0, beforeCommit: 0 };

const PHASES = {
  'steady writes': ({ writes }) => writes.waitForAllGroups(),
  'archiver crash': async ({ archivers, writes }) => {
    archivers.crash();
    await writes.waitForAllGroups();
    archivers.start();
  },
  'new snapshots': async ({ archivers, cluster }) => {
    const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
    const shards = nodes.filter(({ slots }) => slots.length > 0).length;
    const count = archivers.countSnapshots();
    archivers.crash();
    archivers.start({ snapshotIntervalMs: 2000 });
    const hasTwoEach = (): boolean => archivers.countSnapshots() >= count + 2 * shards;
    await until('each shard has two', hasTwoEach, WAIT);
  },
  'backlog overflow': async ({ archivers }) => {
    archivers.crash();
    await overflowBacklogs(testbed);
    archivers.start();
  },
  'store outage': async ({ archivers, writes }) => {
    archivers.isStoreDown = true;
    for (let pass = 0; pass < 4; pass++) await writes.waitForAllGroups();
    points.inOutage = Date.now();
    archivers.isStoreDown = false;
  },
  'archiver clock a month ahead': ({ archivers }) => {
    archivers.crash();
    archivers.start({ clockOffsetMs: 720 * HOUR_MS, keepMs: HOUR_MS });
  },
  // Retention runs at the start, and now finds the points of the other clock.
  'archiver clock a month behind': ({ archivers }) => {
    archivers.crash();
    archivers.start({ clockOffsetMs: -720 * HOUR_MS, keepMs: HOUR_MS });
  },
  'two archivers': ({ archivers }) => archivers.start(),
  'failover that loses writes': async () => {
    points.withLostWrites = await loseArchivedWrites(testbed, (await fetchMasters(testbed))[0]);
  },
  'return of the host': async ({ archivers, cluster }) => {
    await cluster.restartHost(
      cluster.proxies.findIndex(({ isRunning }) => !isRunning),
      WAIT,
    );
    archivers.crash();
  },
  'empty restart of a master': async ({ cluster, writes }) => {
    await restartEmpty(testbed, (await fetchMasters(testbed))[0].address);
    await writes.waitForAllGroups();
    await cluster.waitUntilHealthy(WAIT);
  },
  'drain and undrain': async ({ cluster, writes }) => {
    const [{ proxy_address: address }] = await fetchMasters(testbed);
    await drainProxy({ ...cluster.adminOptions, address });
    await writes.waitForAllGroups();
    await undrainProxy({ ...cluster.adminOptions, address });
    await cluster.waitUntilHealthy(WAIT);
  },
  // Most static keys move, and some of them back. The rules that remain are in force in both migrations.
  'new prefixes': ({ cluster: { adminOptions, name } }) =>
    changeKeyPrefixes({
      ...adminOptions,
      cluster: name,
      add: ['static:1', 'static:2', 'static:3'],
    }),
  'removal of a prefix': ({ cluster: { adminOptions, name } }) =>
    changeKeyPrefixes({ ...adminOptions, cluster: name, remove: ['static:2'] }),
  'scale-out': async () => {
    points.beforeCommit = await scale(testbed, 4, (destination) =>
      delayCommit(testbed, destination),
    );
  },
  'scale-in with a restart': () =>
    scale(testbed, 2, (destination) => restartEmpty(testbed, destination)),
} satisfies Record<string, (testbed: BackupTestbed) => unknown>;
type Phase = keyof typeof PHASES;

const cleanups: (() => Promise<void>)[] = [];

async function recordHistory({ database, shape }: (typeof VARIANTS)[number]): Promise<void> {
  const settings = { redis: { 'repl-backlog-size': '1mb' } };
  const cluster = await startIdleCluster({
    ...shape,
    // The history includes a failover that loses writes.
    durability: 'async',
    spareProxies: 0,
    settings,
  });
  cleanups.push(() => cluster.stop());
  testbed = await startTestbed(cluster, database, random);
  const { archivers, writes } = testbed;
  cleanups.push(
    () => archivers.stop(),
    () => writes.stop(),
  );
  let from = await archiveNewWrites(testbed);
  for (const [name, run] of Object.entries(PHASES)) {
    const count = archivers.countSnapshots();
    try {
      await run(testbed);
      const to = await archiveNewWrites(testbed);
      const newSnapshots = archivers.countSnapshots() - count;
      spans.set(name, { from, to, newSnapshots, archive: new MemoryArchive(archivers.archive) });
      from = to;
    } catch (cause) {
      const logs = [...archivers.log.slice(-30), cluster.formatLogTails()].join('\n');
      throw new Error(`phase "${name}" failed\n${logs}`, { cause });
    }
  }
  // A state is known only up to the next write.
  await writes.waitForAllGroups();
  archivers.crash();
  await writes.stop();
}

function getSpan(phase: Phase): RecordedPhase {
  const span = spans.get(phase);
  if (span === undefined) throw new Error(`phase "${phase}" has not run`);
  return span;
}

/** Expects the export of a time, or of the default point, to equal the history. Returns its marks. */
async function expectCorrect(
  at: number | undefined,
  archive = testbed.archivers.archive,
): Promise<readonly Mark[]> {
  const { writes, database } = testbed;
  const pointTime = Math.max(
    ...archive.listPointTimes().filter((time) => time <= (at ?? Infinity)),
  );
  const allowStale = at !== undefined && at - pointTime > POINT_AGE_MAX_MS;
  if (allowStale)
    await expect(compareExport(archive, writes, { at })).rejects.toMatchObject({ code: 'STALE' });
  const point = { at, allowStale };
  const { marks, differences, exactGroups } = await compareExport(archive, writes, point);
  expect(differences, JSON.stringify({ at, marks })).toEqual([]);
  // A crash makes the states on its shard uncertain, and another database than 0 has no other shard.
  if (database === 0 || !writes.isNearCrash(allowStale ? at : pointTime))
    expect(exactGroups).toBeGreaterThan(GROUPS.length / 3);
  if (allowStale) {
    // With two archivers, the last round by sequence need not be the last by time.
    const rounds = archive
      .listMarks()
      .flatMap(({ time, sequence }) => (time <= at ? sequence : []));
    expect(Math.max(...marks.map(({ sequence }) => sequence))).toBe(Math.max(...rounds));
    return marks;
  }
  // The default point is the one with the most data, which need not be the last if there are two archivers.
  const last = archive.listMarks().filter(({ time }) => time === pointTime);
  const hasAsMuch = at === undefined && (isAhead(marks, last) || !isAhead(last, marks));
  const expected = hasAsMuch ? marks[0]?.time : pointTime;
  expect(new Set(marks.map(({ time }) => time))).toEqual(new Set([expected]));
  return marks;
}

/** Checks whether a point has a shard whose log goes further than in another point. */
function isAhead(point: readonly Mark[], other: readonly Mark[]): boolean {
  return point.some(({ replicationId, offset }) =>
    other.some(
      (mark) =>
        mark.replicationId === replicationId && offset > mark.offset + (mark.idleBytes ?? 0),
    ),
  );
}

/** Sends the log to a master as a client would, and returns the resulting RDB file. */
async function replayOnMaster({ timeline, offset }: Mark): Promise<Buffer> {
  const { snapshot, log } = testbed.archivers.archive.readHistory(timeline, offset);
  await using server = await startRedis();
  const file = path.join(server.dataDir, 'dump.rdb');
  writeFileSync(file, snapshot);
  await server.restart();
  await using client = await RawClient.connect(server.address);
  // A log starts in the database that the replication stream had selected.
  await client.command('SELECT', `${testbed.database}`);
  await client.send(Buffer.concat([log, Buffer.from('QUIT\r\n')]));
  await client.closed;
  await queryText(server.address, 'SAVE');
  return readFileSync(file);
}

async function findWrongGroups(archive: MemoryArchive, at: number): Promise<string[]> {
  const { differences } = await compareExport(archive, testbed.writes, { at, allowStale: true });
  return differences.filter((text) => text.startsWith('group'));
}

describe.each(VARIANTS)('$name, $shape.shards shards', (variant) => {
  const { database } = variant;
  /** A slot of the shard that has the faults. */
  const slot = getKeySlot(database, '');
  beforeAll(() => recordHistory(variant), 900_000);
  afterAll(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));

  describe("a restore equals the clients' history", { timeout: 300_000 }, () => {
    it.for(Object.keys(PHASES) as Phase[])('at random instants: %s', async (phase) => {
      const { from, to } = getSpan(phase);
      const instants = random.fork(phase);
      const count = /scale|failover|restart|prefix/.test(phase) ? 6 : 2;
      const stepMs = Math.floor((to - from) / count);
      for (let step = 0; step < count; step++)
        await expectCorrect(from + step * stepMs + instants.int(stepMs));
      for (const { time } of await expectCorrect(to)) expect(time).toBe(to);
    });

    it.for(Object.keys(PHASES) as Phase[])('at the default point after: %s', async (phase) => {
      const { to, archive } = getSpan(phase);
      for (const { time } of await expectCorrect(undefined, archive))
        expect(time).toBeGreaterThanOrEqual(to);
    });

    it('while the store was down', async () => {
      const { from } = getSpan('store outage');
      for (const { time } of await expectCorrect(points.inOutage))
        expect(time).toBeGreaterThan((from + points.inOutage) / 2);
    });

    it('with writes that a failover has lost', async () => {
      const { archive } = testbed.archivers;
      const lost = findMark(await expectCorrect(points.withLostWrites), slot);
      const later = findMark(await expectCorrect(getSpan('failover that loses writes').to), slot);
      const branch = archive.listTimelines().find(({ name }) => name === later.timeline);
      expect(branch?.start).toBeLessThan(lost.offset);
    });

    it('in a smaller cluster after FLUSHALL, by pattern and then in full', async () => {
      const { cluster, archivers, writes } = testbed;
      const at = getSpan('scale-out').to;
      await until('the short TTLs have passed', () => Date.now() > at + TTL_MS_MAX, WAIT);
      const options = {
        ...cluster.adminOptions,
        cluster: cluster.name,
        ...archivers.archive.connect(),
        at,
        engine,
      };
      await withClient(cluster.url, async (client) => {
        await client.select(database);
        await client.flushall();
        await client.function('FLUSH');
        await restoreBackup({ ...options, match: 'static:1??' });
        const names = Array.from({ length: 100 }, (_, index) => `static:${100 + index}`);
        expect((await client.keys('*')).toSorted()).toEqual(names);
        const { plan, differences } = await restoreBackup({ ...options, onConflict: 'skip' });
        expect([plan.marks.length, differences]).toEqual([4, []]);
        expect((await compareData(client, writes, plan, Date.now())).differences).toEqual([]);
      });
    });
  });

  describe('the archive', { timeout: 300_000 }, () => {
    it('has new snapshots only where the log could not be continued', () => {
      for (const phase of ['archiver crash', 'store outage', 'two archivers'] as const)
        expect(getSpan(phase).newSnapshots, phase).toBe(0);
      expect(getSpan('backlog overflow').newSnapshots).toBeGreaterThanOrEqual(
        database === 0 ? 2 : 1,
      );
    });

    it('was written by archivers that noticed their wrong clocks', () => {
      const log = testbed.archivers.log.join('\n');
      expect(log).toMatch(/the clock of the archiver is .* ahead of/);
      expect(log).toMatch(/the clock of the archiver is .* behind/);
    });

    it('has logs that lead from each snapshot to the next', async () => {
      const report = await verifyBackup({
        ...testbed.archivers.archive.connect(),
        replay: true,
        engine,
      });
      expect(report.problems).toEqual([]);
      expect(report.comparisons).toBeGreaterThan(0);
    });
  });

  describe('a broken backup is detected', { timeout: 300_000 }, () => {
    it('if it takes the owners of migrating slots from the metadata', async () => {
      const archive = new MemoryArchive(testbed.archivers.archive);
      const sources = await expectCorrect(getSpan('scale-out').from);
      const marks = await expectCorrect(points.beforeCommit);
      // A source keeps the first of its slots.
      archive.replaceMarks(
        sources.map(({ slots }) => ({ ...findMark(marks, slots[0]?.[0] ?? -1), slots })),
      );
      expect(await findWrongGroups(archive, points.beforeCommit)).not.toEqual([]);
    });

    it('if its offsets lag behind its times', async () => {
      const archive = new MemoryArchive(testbed.archivers.archive);
      const { from, to } = getSpan('steady writes');
      const marks = await expectCorrect(from);
      archive.replaceMarks(marks);
      // Forging an index does no harm by itself.
      await expectCorrect(to, archive);
      archive.replaceMarks(
        marks.map((mark) => ({ ...mark, startTime: to, time: to, serverTime: to })),
      );
      expect(await findWrongGroups(archive, to)).not.toEqual([]);
    });

    it('if it replays the log on a master, which expires keys', async () => {
      const archive = new MemoryArchive(testbed.archivers.archive);
      const { to } = getSpan('archiver crash');
      for (const mark of await expectCorrect(to))
        archive.replaceHistory(mark, await replayOnMaster(mark));
      const wrong = await findWrongGroups(archive, to);
      expect(wrong).not.toEqual([]);
      // Only a sixth of the groups use TTLs.
      expect(wrong.length).toBeLessThanOrEqual(GROUPS.length / 6);
    });

    it.for(['altered', 'swapped', 'missing'])('if a part of its log is %s', async (damage) => {
      const archive = new MemoryArchive(testbed.archivers.archive);
      const { to } = getSpan('steady writes');
      const { timeline, offset } = findMark(await expectCorrect(to), slot);
      const [name = ''] = archive.list(`logs/${timeline}/`).filter((segment) => {
        const [start = 0, end = 0] = path.basename(segment).split('-').map(Number);
        return start < end && start < offset;
      });
      const other = archive.list('logs/').find((segment) => segment !== name) ?? '';
      if (damage === 'missing') archive.objects.delete(name);
      else if (damage === 'altered') archive.alter(name);
      else archive.objects.set(name, archive.get(other));
      await expect(findWrongGroups(archive, to)).rejects.toMatchObject({
        code: 'DAMAGED',
        message: expect.stringContaining(`logs/${timeline}/`) as unknown,
      });
    });
  });
});
