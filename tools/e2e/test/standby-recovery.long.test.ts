// Interrupts each command at each of its steps, follows the advice that it prints, and expects one site to serve.
import { Buffer } from 'node:buffer';
import { once } from 'node:events';
import {
  demoteCluster,
  getStandby,
  initBackup,
  previewFailback,
  promoteStandby,
  runStandby,
  undoDemotion,
  type ObjectStore,
} from '@undermoon/backup';
import { startFaultRelay, startProgram, until } from '@undermoon/testkit';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import { programFile } from '../src/programs.ts';
import { queryFields, queryText } from '../src/query-node.ts';
import { KEY, startEmptySite, startSite, WAIT, type Site } from '../src/standby/site.ts';

vi.setConfig({ testTimeout: 240_000 });

const DATA = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`key:${i}`, `${i}`]));
const SHAPE = { shards: 3, replicas: 0 };
const LOAD = 'loading a snapshot';

async function startPair(options: object = SHAPE) {
  const [primary, second] = await Promise.all([startSite(options), startEmptySite(options)]);
  const archive = new MemoryArchive();
  const { location } = archive.connect();
  await primary.use((client) => client.mset(DATA));
  const archiver = await primary.startArchiver(location);
  return { primary, second, archive, location, archiver };
}

const takesWrites = (site: Site): Promise<boolean> =>
  site
    .use((client) => client.set('key:0', '0'))
    .then(
      () => true,
      () => false,
    );

const listServers = ({ local }: Site) => local.proxies.flatMap(({ redis }) => redis);

const untilError = (site: Site, pattern: RegExp) =>
  until(
    `${pattern}`,
    async () => pattern.test((await getStandby(site.options)).report?.error ?? ''),
    WAIT,
  );

function start(broker: string, line: string) {
  const program = startProgram(programFile('undermoon'), line.split(' '), {
    env: { UNDERMOON_BROKER: broker },
  });
  onTestFinished(() => program[Symbol.asyncDispose]());
  return program;
}

/** Runs the command in an advice that matches. */
async function follow({ local }: Site, advice: string, pattern: RegExp, flags = ''): Promise<void> {
  const commands = Array.from(advice.matchAll(/"undermoon (standby [^"]+)"/g), ([, line]) => line!);
  const line = commands.find((each) => pattern.test(each));
  expect(line, advice).toBeDefined();
  const program = start(local.brokerUrl, line! + flags);
  expect(await program.ended, program.stderr).toMatchObject({ code: 0 });
}

/** Presses Ctrl-C when a command sends its request number `step`. Returns its stderr, or `null` if it had fewer. */
async function interrupt({ local }: Site, line: string, step: number): Promise<string | null> {
  let changes = 0;
  await using relay = await startFaultRelay({
    target: { port: Number(new URL(local.brokerUrl).port) },
    intercept: () => (bytes) => {
      if (/^(?:PUT|POST) /.test(bytes.toString('latin1', 0, 5)) && ++changes === step)
        program.kill('SIGINT');
      return { bytes };
    },
  });
  const program = start(`http://${relay.address}`, line);
  await program.ended;
  return changes < step ? null : program.stderr;
}

it('leads from each interrupted step of a demotion, or of its undoing, to either role', async () => {
  const { primary } = await startPair();
  for (const flags of ['', ' --undo']) {
    for (const way of [/demo$/, /--undo$/]) {
      let step = 1;
      for (; ; step++) {
        await follow(primary, `"undermoon standby demote demo${flags ? '' : ' --undo'}"`, /./);
        const advice = await interrupt(primary, `standby demote demo${flags}`, step);
        if (advice === null) break;
        await follow(primary, advice, way);
        expect(await takesWrites(primary)).toBe(way.test('--undo'));
      }
      expect(step).toBeGreaterThan(2);
    }
  }
});

/** Calls `onStep` once the mark has been written for the given time, and delays the reply until that has resolved. */
function watchMark(store: ObjectStore, count: number, onStep: () => Promise<unknown>): ObjectStore {
  let writes = 0;
  return {
    ...store,
    async put(name, bytes, signal) {
      await store.put(name, bytes, signal);
      if (name === 'promotion' && ++writes === count) await onStep();
      signal?.throwIfAborted();
    },
  };
}

it.each([1, 2])(
  'finishes a promotion that is interrupted at write %i of the mark',
  async (count) => {
    const { primary, second, location } = await startPair();
    const pressCtrlC = async (): Promise<void> => {
      promote.kill('SIGINT');
      await promote.ended;
      // The standby looks for requests after each report, and its lag grows with each.
      const lags = new Set<number | null>();
      await until(
        'two reports',
        async () => lags.add((await getStandby(second.options)).lagMs).size > 2,
        WAIT,
      );
    };
    const standby = second.startStandby(watchMark(location, count, pressCtrlC));
    await standby.reachNow();
    await demoteCluster(primary.options);
    const promote = start(second.local.brokerUrl, 'standby promote demo');
    expect(await standby.ended).toMatchObject({ promotedTime: expect.any(Number) as number });
    expect(promote.stderr).toContain('finishes by itself');
    await until('the standby serves', () => takesWrites(second), WAIT);
    expect([await second.readStrings(), await takesWrites(primary)]).toEqual([DATA, false]);
  },
);

it.each([1, 2])(
  'leads on after "standby run" has stopped at write %i of the mark',
  async (count) => {
    const { primary, second, location } = await startPair();
    const first = second.startStandby(watchMark(location, count, async () => void first.stop()));
    await first.reachNow();
    await demoteCluster(primary.options);
    const stopping = new AbortController();
    const promoting = promoteStandby({ ...second.options, signal: stopping.signal }).catch(String);
    await first.ended;
    stopping.abort();
    await promoting;
    const undo = start(primary.local.brokerUrl, 'standby demote demo --undo');
    expect(await undo.ended).toMatchObject({ code: 1 });
    second.startStandby(location);
    await untilError(second, /has not finished.*standby promote demo/);
    await follow(second, undo.stderr, /promote/);
    expect([await second.readStrings(), await takesWrites(primary)]).toEqual([DATA, false]);
  },
);

it('is promoted after "standby run" has died with some of its servers already masters', async () => {
  const { primary, second, location } = await startPair();
  const first = second.startStandby(location);
  await first.reachNow();
  await first.stop();
  const { nodes } = (await second.local.brokerClient.cluster('demo'))!;
  await queryText(nodes.find(({ shard }) => shard === 2)!.address, 'REPLICAOF', 'NO', 'ONE');
  await demoteCluster(primary.options);
  second.startStandby(location);
  await promoteStandby(second.options);
  expect(await second.readStrings()).toEqual(DATA);
});

it('promotes only one of two standbys that find no mark', async () => {
  const { primary, second, archive, location } = await startPair({ shards: 1, replicas: 0 });
  const third = await startEmptySite({ shards: 1, replicas: 0 });
  const [arrivals, both] = [new Set<Uint8Array>(), new EventTarget()];
  const store: ObjectStore = {
    ...location,
    async putIfAbsent(name, bytes) {
      if (arrivals.add(bytes).size < 2) await once(both, 'arrived');
      both.dispatchEvent(new Event('arrived'));
      if (!archive.objects.has(name)) archive.objects.set(name, Buffer.from(bytes));
      return true;
    },
  };
  await Promise.all([second, third].map((site) => site.startStandby(store).reachNow()));
  await demoteCluster(primary.options);
  const results = await Promise.all(
    [second, third].map((site) => promoteStandby(site.options).then(() => 'promoted', String)),
  );
  expect(results.toSorted()).toEqual([expect.stringContaining('another standby'), 'promoted']);
});

/** Restarts a shard of the primary empty, and waits for a point after that. */
async function causeBreak(primary: Site, archive: MemoryArchive): Promise<void> {
  const { nodes } = (await primary.local.brokerClient.cluster('demo'))!;
  const { address } = nodes.find(({ shard }) => shard === 1)!;
  await listServers(primary)
    .find((server) => server.address === address)!
    .restart();
  const isBreak = (name: string): boolean => name.includes('-full-break');
  await until('a point after the break', () => [...archive.objects.keys()].some(isBreak), WAIT);
}

it.each(['restarted', 'been made masters'])(
  'stops before a break although all of its servers have %s while its process was down',
  async (event) => {
    const { primary, second, archive, location } = await startPair();
    const first = second.startStandby(location);
    await first.reachNow();
    await first.stop();
    await causeBreak(primary, archive);
    // The latter is what an unfenced promotion leaves if it is interrupted.
    for (const server of listServers(second))
      await (event === 'restarted'
        ? server.restart()
        : queryText(server.address, 'REPLICAOF', 'NO', 'ONE'));
    const standby = second.startStandby(location);
    await until('a point', () => standby.time > 0, WAIT);
    await promoteStandby({ ...second.options, force: true });
    expect(await second.readStrings()).toEqual(DATA);
  },
);

it('takes writes again only once its standby knows, or with consent', async () => {
  const { primary, second, location, archiver } = await startPair({ shards: 1, replicas: 0 });
  await second.startStandby(location).reachNow();
  await demoteCluster(primary.options);
  const other = { ...primary.options, ...new MemoryArchive().connect(), key: KEY, force: true };
  const refusal = await initBackup(other).then(() => 'changed', String);
  await follow(primary, refusal, /--undo$/);
  const isFinal = async () => (await getStandby(second.options)).report?.isFinal;
  await until('the standby knows', async () => (await isFinal()) === false, WAIT);
  await expect(promoteStandby({ ...second.options, timeoutMs: 0 })).rejects.toThrow('final point');

  await demoteCluster(primary.options);
  await archiver.stop();
  const advice = await undoDemotion({ ...primary.options, timeoutMs: 0 }).then(
    () => 'undone',
    String,
  );
  expect(await takesWrites(primary)).toBe(false);
  await follow(primary, advice, /--force$/, ' --yes');
  expect(await takesWrites(primary)).toBe(true);
  await initBackup({ ...other, force: false });
});

it.each(['stopped', 'running'])(
  'holds the point before a break that it meets while %s, even once that has expired',
  async (state) => {
    const { primary, second, archive, location, archiver } = await startPair();
    let standby = second.startStandby(location);
    await standby.reachNow();
    if (state === 'stopped') await standby.stop();
    await primary.use((client) => client.set('last', 'write'));
    await archiver.reachNow();
    await causeBreak(primary, archive);
    if (state === 'stopped') standby = second.startStandby(location);
    await untilError(second, /keeps its data/);
    await Promise.all([standby.stop(), archiver.stop()]);
    // As retention does, a day later.
    const indexes = archive.list('index/');
    for (const name of [
      ...indexes.slice(0, -1),
      ...archive.list('deltas/'),
      ...archive.list('logs/'),
    ])
      archive.objects.delete(name);
    second.startStandby(location);
    await untilError(second, /keeps its data.*promote demo --force/);
    await promoteStandby({ ...second.options, force: true });
    expect(await second.readStrings()).toEqual({ ...DATA, last: 'write' });
  },
);

/** Gives the standby's servers a key of another type than the primary will write. */
async function plantKey(site: Site, key: string): Promise<void> {
  for (const { address } of listServers(site)) {
    if ((await queryFields(address, 'INFO', 'replication')).get('role') !== 'slave') continue;
    await queryText(address, 'CONFIG', 'SET', 'replica-read-only', 'no');
    await queryText(address, 'SET', key, 'planted');
    await queryText(address, 'CONFIG', 'SET', 'replica-read-only', 'yes');
  }
}

it('loads a shard again that has rejected a command, even if its process ends right after that', async () => {
  const { primary, second, location, archiver } = await startPair({ shards: 1, replicas: 1 });
  const first = second.startStandby(location);
  await first.reachNow();
  await until(
    'the replica follows',
    async () => (await getStandby(second.options)).report?.missingReplicas === 0,
    WAIT,
  );
  await plantKey(second, 'jobs');
  await first.stop();
  await primary.use((client) => client.rpush('jobs', 'job'));
  const appliedFrom = Date.now() + 6000;
  await until('the write has left the tail', () => archiver.time > appliedFrom, WAIT);
  const stopping = new AbortController();
  const onPoint = (): void => stopping.abort();
  await runStandby({ ...second.options, location, key: KEY, signal: stopping.signal, onPoint });
  const standby = second.startStandby(location);
  await until('a reload', () => standby.countLogged(LOAD) === 1, WAIT);
  await demoteCluster(primary.options);
  await promoteStandby(second.options);
  expect(await second.use((client) => client.lrange('jobs', 0, -1))).toEqual(['job']);
});

it('refuses a switchover in which one of the last commands is rejected before it marks the archive, and then loses nothing', async () => {
  const { primary, second, location, archiver } = await startPair({ shards: 1, replicas: 0 });
  await second.startStandby(location).reachNow();
  await plantKey(second, 'jobs');
  await primary.use((client) => client.rpush('jobs', 'job'));
  await demoteCluster(primary.options);
  // The write stays in the tail.
  await archiver.stop();
  const refusal = await promoteStandby(second.options).then(() => 'promoted', String);
  expect(refusal).toContain('has rejected commands');
  expect(await location.get('promotion')).toBeNull();
  await promoteStandby(second.options);
  expect(await second.use((client) => client.lrange('jobs', 0, -1))).toEqual(['job']);
});

it('does not call a forced promotion lossless, because it may have skipped a rejected command', async () => {
  const { primary, second, location, archiver } = await startPair({ shards: 1, replicas: 0 });
  await second.startStandby(location).reachNow();
  await plantKey(second, 'jobs');
  await primary.use((client) => client.rpush('jobs', 'job'));
  await demoteCluster(primary.options);
  await archiver.stop();
  await promoteStandby({ ...second.options, force: true });
  const back = new MemoryArchive().connect().location;
  await second.startArchiver(back);
  const options = { ...primary.options, previousLocation: location, location: back, key: KEY };
  expect(await previewFailback(options)).toMatchObject({ isLossless: false });
});
