// Prints the figures of docs/measurements.md#standby-cluster. The archiver and the standby are processes of their own,
// so that they do not delay the client that measures.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { getStandby, initBackup, promoteStandby } from '@undermoon/backup';
import { findSeaweedFs, startProgram, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { programFile } from '../src/programs.ts';
import { NumberedWrites } from '../src/standby/numbered-writes.ts';
import { ONE_WAY_MS, startSharedStore, type SharedArchive } from '../src/standby/shared-store.ts';
import { KEY, startEmptySite, startSite, type Site } from '../src/standby/site.ts';

const MEGABYTES = Number(process.env['E2E_MEGABYTES'] ?? 100);
/** Each compares the primary's latency with both upload intervals. */
const ROUNDS = Number(process.env['E2E_ROUNDS'] ?? 5);
const SHAPE = { shards: 3, serversPerProxy: 4, preset: 'production', coordinators: 1 } as const;
const WAIT = { timeoutMs: 240_000, intervalMs: 250 };
const DAY_MS = 86_400_000;

const getQuantile = (values: readonly number[], share: number): number =>
  Math.round(values.toSorted((a, b) => a - b)[Math.floor(share * (values.length - 1))] ?? NaN);

async function startCommand(
  site: Site,
  link: SharedArchive['far'],
  command: string,
  ...flags: string[]
) {
  const keyFile = path.join(site.local.directory, 'backup.key');
  writeFileSync(keyFile, KEY);
  const env = {
    ...link.env,
    UNDERMOON_BROKER: site.local.brokerUrl,
    UNDERMOON_BACKUP_KEY_FILE: keyFile,
  };
  const args = [command, 'run', 'demo', link.store.location, ...flags];
  const program = startProgram(programFile('undermoon'), args, { env });
  onTestFinished(() => program[Symbol.asyncDispose]());
  await until(
    `${command} has a point`,
    () => /is restorable|can be promoted/.test(program.stdout),
    WAIT,
  );
  return async (): Promise<void> => {
    program.kill('SIGTERM');
    await program.ended;
  };
}

/** Returns how old the archive's newest point was, for every 10 ms of a period. The names of indexes and deltas have both times. */
function listAges({ far }: SharedArchive, from: number, to: number): number[] {
  const points = far.uploads
    .filter((name) => name.includes('-full'))
    .map((name) => path.basename(name).split('-').map(Number))
    .map(([, time = 0, , , sentAt = 0]) => ({ time, storedAt: sentAt + ONE_WAY_MS }))
    .toSorted((a, b) => a.time - b.time);
  return Array.from({ length: (to - from) / 10 }, (_, i) => from + 10 * i).map(
    (now) => now - (points.findLast(({ storedAt }) => storedAt <= now)?.time ?? NaN),
  );
}

it.skipIf(findSeaweedFs() === null)(
  `measures a standby of ${MEGABYTES} MB`,
  { timeout: 900_000 },
  async () => {
    const archive = await (await startSharedStore())();
    const [primary, second] = await Promise.all([startSite(SHAPE), startEmptySite(SHAPE)]);
    const keyCount = MEGABYTES * 1000;
    await primary.use(async (client) => {
      for (let i = 0; i < keyCount; i += 2000) {
        const value = randomBytes(500).toString('hex');
        await client
          .pipeline(Array.from({ length: 2000 }, (_, n) => ['set', `big:${i + n}`, value]))
          .exec();
      }
    });
    await initBackup({ ...primary.options, location: archive.far.store, key: KEY });
    const startArchiver = (interval: string) =>
      startCommand(primary, archive.far, 'backup', '--upload-interval', interval);
    let stopArchiver = await startArchiver('200ms');
    const writes = new NumberedWrites(() => primary.addresses, 3000);
    onTestFinished(() => writes.stop());
    const p99s = { '10s': [] as number[], '200ms': [] as number[] };
    for (let round = 0; round < ROUNDS; round++) {
      for (const interval of ['10s', '200ms'] as const) {
        await stopArchiver();
        stopArchiver = await startArchiver(interval);
        writes.latenciesMs.length = 0;
        await writes.untilAcknowledged(9000);
        p99s[interval].push(getQuantile(writes.latenciesMs, 0.99));
      }
    }
    console.info(`p99 of the primary by upload interval, in ms: ${JSON.stringify(p99s)}`);

    const stopStandby = await startCommand(second, archive.near, 'standby');
    const isComplete = async (): Promise<boolean> => {
      const { lagMs, report } = await getStandby(second.options);
      return report?.missingReplicas === 0 && (lagMs ?? Infinity) < 2000;
    };
    await until('the standby is complete', isComplete, WAIT);
    const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
      const [from, lagsMs] = [Date.now(), [] as number[]];
      for (const { counts } of [archive.far, archive.near]) counts.clear();
      const timer = setInterval(
        () => void getStandby(second.options).then(({ lagMs }) => lagsMs.push(lagMs ?? Infinity)),
        1000,
      );
      await work().finally(() => clearInterval(timer));
      const to = Date.now();
      const perDay = [archive.far, archive.near].map(({ counts }) =>
        [...counts]
          .map(
            ([method, count]) => `${Math.round((count * DAY_MS) / (to - from) / 1000)}k ${method}`,
          )
          .join(' '),
      );
      const [ages, lags] = [listAges(archive, from, to), lagsMs].map(
        (all) => `${getQuantile(all, 0.5)} / ${getQuantile(all, 1)} ms`,
      );
      console.info(
        `${name}: median / worst loss ${ages}, lag ${lags}; per day: archiver ${perDay[0]}, standby ${perDay[1]}`,
      );
    };
    await measure('steady', () => writes.untilAcknowledged(45_000));
    if (ROUNDS > 0) {
      for (const shards of [4, 3])
        await measure(`scaling to ${shards}`, () => primary.local.scale({ shards }));
      await stopStandby();
      await writes.untilAcknowledged(9000);
      await startCommand(second, archive.near, 'standby');
      await until('the standby is complete', isComplete, WAIT);
    }
    expect(writes.failedCount).toBe(0);

    archive.far.cutOff();
    await primary.crash();
    const startedAt = Date.now();
    const probe = new NumberedWrites(() => second.addresses, 100, 'probe:');
    await promoteStandby({ ...second.options, force: true }).finally(() => probe.stop());
    const [firstWriteAt = NaN] = probe.acknowledgedAt.values();
    console.info(`first write after ${firstWriteAt - startedAt} ms`);
    expect(await second.use((client) => client.strlen(`big:${keyCount - 1}`))).toBe(1000);
    expect(await second.use((client) => client.dbsize())).toBeGreaterThan(keyCount);
  },
);
