// Archives two real masters behind a fake broker, one round at a time.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { toAddress } from '@undermoon/admin/internal';

import type { BackupReport } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { encodeCommand, parseInfo } from '@undermoon/resp';
import { findEngine, startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import type { Mark } from '../src/archive/layout.ts';
import { listRounds } from '../src/archive/rounds.ts';
import { selectPoint } from '../src/archive/select-point.ts';
import { IndexWriter } from '../src/archiver/index-writer.ts';
import { InstantFinder } from '../src/archiver/instant.ts';
import { Servers } from '../src/archiver/servers.ts';
import { exportBackup, verifyBackup } from '../src/index.ts';
import { createArchiver } from './create-archiver.ts';
import { createMemoryArchive, HIGH, KEY, LOW } from './memory-archive.ts';
import { loadExport } from './recorded-archive.ts';

const WAIT = { timeoutMs: 30_000 };
const YEAR_MS = 365 * 86_400_000;

vi.setConfig({ testTimeout: 120_000 });

async function startCluster() {
  const { archive } = await createMemoryArchive();
  const shards = await Promise.all(
    [LOW, HIGH].map(async (ranges, i) => {
      const server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
      const client = new Redis(server.port, server.host);
      onTestFinished(() => (client.disconnect(), server.stop()));
      const sync = { masterRunId: parseInfo(await client.info()).get('run_id'), inSync: [] };
      const slots = [{ ranges, tag: { kind: 'none' } }];
      const address = toAddress(server.address);
      return { client, node: { address, shard: i + 1, role: 'master', slots, peers: [], sync } };
    }),
  );
  const config = { ...DEFAULT_CLUSTER_CONFIG, backupArchiveId: archive.manifest.id };
  const reportedAges: number[] = [];
  const broker = {
    users: async () => ({ users: [] }),
    backups: async () => [],
    reportBackupCheck: async () => undefined,
    cluster: async () => ({ name: 'demo', epoch: 1, config, nodes: shards.map((s) => s.node) }),
    reportBackup: async (_: string, { newestTime }: BackupReport, sentAt: number) =>
      void reportedAges.push(sentAt - newestTime!),
  };
  const startArchiver = async () => {
    const archiver = createArchiver(broker, {
      mode: 'continuous',
      archive,
      snapshotIntervalMs: 86_400_000,
      keepMs: 86_400_000,
    });
    onTestFinished(() => archiver.close());
    await archiver.start();
    const addPoint = async (): Promise<void> => {
      const before = archiver.newestTime;
      const isStored = async (): Promise<boolean> => {
        await archiver.mark();
        await archiver.upload();
        return archiver.newestTime !== before;
      };
      await until('a point', isStored, WAIT);
      await archiver.upload({ isLast: true });
    };
    const hasStreams = async (): Promise<boolean> => {
      await archiver.mark();
      return archiver.follower.flush().length === 2;
    };
    await until('both streams', hasStreams, WAIT);
    await archiver.upload({ isLast: true });
    return { archiver, addPoint };
  };
  onTestFinished(() => void vi.restoreAllMocks());
  return { archive, low: shards[0]!.client, high: shards[1]!.client, reportedAges, startArchiver };
}

it('loses no move that runs between the samples of a skewed round', async () => {
  const { archive, low, high, startArchiver } = await startCluster();
  await low.rpush('q{b}', 'settled', 'racing', 'waiting');
  const move = async (id: number): Promise<void> => {
    const temporary = `undermoon:moving:${id}:{b}`;
    const entry = encodeCommand(['element', 'q{b}', 'a', temporary, 'LEFT']);
    await low.hincrby('undermoon:journal:{2}', entry, 1);
    await high.rpush('a', await low.lmove('q{b}', temporary, 'LEFT', 'RIGHT'));
    await low.unlink(temporary);
    await low.hdel('undermoon:journal:{2}', entry);
  };
  const { archiver } = await startArchiver();
  await move(1);
  vi.spyOn(InstantFinder.prototype, 'find').mockImplementation(async (_, read) => ({
    offsets: await read(),
    isExact: false,
  }));
  const isKept = () => archiver.mark().then(() => !archiver.isRoundDiscarded);
  await until('skewed rounds are kept', isKept, WAIT);
  await archiver.upload({ isLast: true });
  vi.spyOn(Servers.prototype, 'survey').mockImplementationOnce(async function (
    this: Servers,
    nodes,
  ) {
    const early = await this.survey(nodes);
    await move(2);
    const { samples, failures } = await this.survey(nodes);
    const destination = early.samples.get(nodes[1]!.address)!;
    return { samples: new Map(samples).set(destination.address, destination), failures };
  });
  const before = archiver.newestTime;
  await archiver.mark();
  const isStored = () => archiver.upload().then(() => archiver.newestTime !== before);
  await until('a point', isStored, WAIT);

  const tempDir = mkdtempSync(path.join(tmpdir(), 'rounds-'));
  onTestFinished(() => rmSync(tempDir, { recursive: true }));
  const options = { key: KEY, tempDir, engine: findEngine().path, file: path.join(tempDir, 'rdb') };
  const report = await exportBackup({ ...options, location: archive.store });
  expect(report.leftOut).toEqual([]);
  expect(report.plan.warnings).toEqual([
    expect.stringContaining('could not sample the masters at one instant'),
    expect.stringContaining('can be in both keys'),
  ]);
  const copy = await loadExport({ ...options, location: '' });
  expect(await copy.lrange('a', 0, -1)).toEqual(['settled']);
  expect(await copy.lrange('q{b}', 0, -1)).toEqual(['racing', 'waiting']);
});

it('never has a write without the one that was acknowledged before it on another shard', async () => {
  const { archive, low, high, startArchiver } = await startCluster();
  const { archiver, addPoint } = await startArchiver();
  const relay = high.duplicate();
  onTestFinished(() => relay.disconnect());
  // One master is further away, so that many writes fit between the samples of a pass.
  // oxlint-disable-next-line typescript/unbound-method -- it is called with `this`
  const { readOffsets } = Servers.prototype;
  vi.spyOn(Servers.prototype, 'readOffsets').mockImplementation(async function (
    this: Servers,
    [near = '', far = ''],
    ms,
  ) {
    const first = await readOffsets.call(this, [near], ms);
    for (let i = 0; i < 4; i++) await relay.ping();
    return new Map([...first, ...(await readOffsets.call(this, [far], ms))]);
  });
  const stop = new AbortController();
  const writing = (async () => {
    for (let n = 1; !stop.signal.aborted; n++)
      for (const client of [low, high]) await client.set('n', n);
  })();
  for (let i = 0; i < 12; i++) await addPoint();
  stop.abort();
  await writing;
  await archiver.close();
  const readNumber = async ({ timeline, offset }: Mark): Promise<number> => {
    const log = await text(archive.readLog((await archive.findHistory(timeline, offset)).segments));
    return Number([...log.matchAll(/\r\nn\r\n\$\d+\r\n(\d+)/g)].at(-1)?.[1] ?? 0);
  };
  const leads: number[] = [];
  for (const { name } of (await archive.listIndexes()).filter(({ isFull }) => isFull)) {
    for (const round of listRounds((await archive.readIndex(name)).marks)) {
      const [first = 0, second = 0] = await Promise.all(
        round.toSorted((a, b) => a.shard - b.shard).map(readNumber),
      );
      for (const { isSkewed = false, earliestOffset } of round)
        expect(earliestOffset !== undefined).toBe(isSkewed);
      if (!round.some(({ isSkewed }) => isSkewed)) leads.push(first - second);
    }
  }
  expect(leads.length).toBeGreaterThan(6);
  expect(leads.filter((lead) => lead !== 0 && lead !== 1)).toEqual([]);
});

it('ends no pause that it has not begun, and pauses no master while only one is busy', async () => {
  const { low, high, startArchiver } = await startCluster();
  const { addPoint } = await startArchiver();
  const servers = new Servers({ credentials: null, tls: null });
  onTestFinished(() => servers.close());
  const stop = new AbortController();
  const writing = (async () => {
    while (!stop.signal.aborted) await low.incr('n');
  })();
  await addPoint();
  stop.abort();
  await writing;
  expect(await low.info('commandstats')).not.toContain('client|pause');
  await high.client('PAUSE', 60_000, 'WRITE');
  await servers.readOffsets([`127.0.0.1:${high.options.port}`], 2);
  await until(
    'its own pause is over',
    async () => /client\|pause:calls=3/.test(await high.info('commandstats')),
    WAIT,
  );
  void high.set('n', 1).catch(() => undefined);
  const observer = high.duplicate();
  onTestFinished(() => observer.disconnect());
  await until('the write waits', async () => /blocked_clients:1/.test(await observer.info()), WAIT);
  await observer.client('UNPAUSE');
});

it('restores from deltas, and adopts those of an archiver that was killed', async () => {
  const { archive, low, startArchiver } = await startCluster();
  const tempDir = mkdtempSync(path.join(tmpdir(), 'rounds-'));
  onTestFinished(() => rmSync(tempDir, { recursive: true }));
  const restore = async (at?: number): Promise<string | null> => {
    const options = {
      key: KEY,
      tempDir,
      engine: findEngine().path,
      file: path.join(tempDir, 'rdb'),
    };
    await exportBackup({ ...options, location: archive.store, at, force: true });
    return (await loadExport({ ...options, location: '' })).get('b');
  };
  const { archiver, addPoint } = await startArchiver();
  const rival = await startArchiver();
  await addPoint();
  const merged = await archive.list('logs/');
  const times: number[] = [];
  for (const value of ['1', '2', '3']) {
    await low.set('b', value);
    const since = Date.now();
    const isStored = async (): Promise<boolean> => {
      await archiver.mark();
      await archiver.upload({ isDelta: true });
      return archiver.newestTime! > since + 10;
    };
    await until('a delta', isStored, WAIT);
    times.push(archiver.newestTime!);
  }
  expect(await archive.list('logs/')).toEqual(merged);
  expect(await restore()).toBe('3');
  expect(await verifyBackup({ location: archive.store, key: KEY })).toMatchObject({
    problems: [],
    newestIntactTime: times[2],
  });

  await rival.addPoint();
  await rival.archiver.close();
  const reader = archive.withoutDeltas();
  expect((await selectPoint(reader, { at: times[1] })).time).toBe(times[1]);
  expect(await restore(times[1])).toBe('2');

  // The first archiver is never heard of again.
  await (await startArchiver()).addPoint();
  await archive.delete(await archive.list('deltas/'));
  expect([await restore(times[0]), await restore()]).toEqual(['1', '3']);
  expect(await archive.list('snapshots/')).toHaveLength(2);
  expect((await verifyBackup({ location: archive.store, key: KEY })).problems).toEqual([]);
});

it('gives no marks to a round during which a master takes slots', async () => {
  const { low, startArchiver } = await startCluster();
  const { archiver, addPoint } = await startArchiver();
  await addPoint();
  const add = vi.spyOn(IndexWriter.prototype, 'add');
  vi.spyOn(Servers.prototype, 'survey').mockImplementationOnce(async function (
    this: Servers,
    nodes,
  ) {
    const { samples, failures } = await this.survey(nodes);
    const [address, sample] = [...samples].find(([one]) => one.endsWith(`:${low.options.port}`))!;
    return { samples: new Map(samples).set(address, { ...sample, taken: HIGH }), failures };
  });
  await archiver.mark();
  expect(add).not.toHaveBeenCalled();
  await archiver.mark();
  expect(add).toHaveBeenCalledOnce();
});

it("an archiver's wrong clock changes neither order, times, staleness nor retention", async () => {
  const { archive, low, reportedAges, startArchiver } = await startCluster();
  const now = Date.now.bind(Date);
  const times: number[] = [];
  for (const [i, errorMs] of [YEAR_MS, -YEAR_MS, YEAR_MS, 0].entries()) {
    const startedAt = now();
    vi.spyOn(Date, 'now').mockImplementation(() => now() + errorMs);
    const { archiver, addPoint } = await startArchiver();
    await low.set(`${i}{b}`, 1);
    await addPoint();
    await archiver.maintain();
    await archiver.report(60_000);
    await archiver.close();
    const { time, marks } = await selectPoint(archive, {});
    expect(marks.find(({ shard }) => shard === 1)?.keys).toEqual({ 0: i + 1 });
    expect(time - startedAt).toSatisfy((ms: number) => ms >= 0 && ms < YEAR_MS / 2);
    times.push(time);
  }
  for (const at of times) expect((await selectPoint(archive, { at })).time).toBe(at);
  for (const ms of reportedAges) expect(ms >= 0 && ms < YEAR_MS / 2).toBe(true);
  expect(await archive.list('snapshots/')).toHaveLength(2);
});

it('an idle shard gets no segments, and a flush leaves no default point until it is undone', async () => {
  const { archive, low, startArchiver } = await startCluster();
  await low.set('b', 1);
  await low.config('SET', 'repl-ping-replica-period', 1);
  const { addPoint } = await startArchiver();
  const hasPing = async (): Promise<boolean> => {
    await addPoint();
    return (await selectPoint(archive, {})).marks.some(({ idleBytes }) => idleBytes !== undefined);
  };
  await until('a ping', hasPing, WAIT);
  expect(await archive.list('logs/')).toEqual([]);
  await low.flushdb();
  await addPoint();
  await expect(selectPoint(archive, {})).rejects.toThrow('shard 1 ran a flush');
  await low.set('b', 1);
  await addPoint();
  expect((await selectPoint(archive, {})).warnings).toEqual([]);
});
