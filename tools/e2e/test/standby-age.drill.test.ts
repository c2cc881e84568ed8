// Checks and prints the figures of docs/measurements.md#an-old-archive, with the commands as processes of their own.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { getStandby, initBackup, takeSnapshot } from '@undermoon/backup';
import { findEngine, startProgram, until, type RunningProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import { programFile } from '../src/programs.ts';
import { AgedStore } from '../src/standby/aged-store.ts';
import { DAY_MS, generateHistory } from '../src/standby/generate-history.ts';
import { NumberedWrites } from '../src/standby/numbered-writes.ts';
import { startEmptySite, startSite, type Site } from '../src/standby/site.ts';

const SHAPE = { shards: 3, replicas: 0, preset: 'production', coordinators: 1 } as const;
const WAIT = { timeoutMs: 600_000, intervalMs: 20 };
const ROUND_TRIP_MS = 80;
const KEY_COUNT = 100_000;
const REQUESTS_PER_DAY_MAX = 2_150_000;
/** Longer than the time between two merges. */
const STEADY_MS = 35_000;

it.each([1, 7])(
  'meets its targets with %i days of history and 100 MB',
  { timeout: 1_200_000 },
  async (days) => {
    const [primary, second, target] = await Promise.all([
      startSite(SHAPE),
      startEmptySite(SHAPE),
      startSite(SHAPE),
    ]);
    const source = new MemoryArchive();
    await initBackup({ ...primary.options, ...source.connect() });
    // A master counts its offset only from its first replica on.
    await takeSnapshot({ ...primary.options, ...source.connect() });
    await primary.use(async (client) => {
      for (let i = 0; i < KEY_COUNT; i += 2000) {
        const sets = Array.from({ length: 2000 }, (_, n) => [
          'set',
          `big:${i + n}`,
          randomBytes(500).toString('hex'),
        ]);
        await client.pipeline(sets).exec();
      }
    });
    await takeSnapshot({ ...primary.options, ...source.connect() });
    const store = new AgedStore(ROUND_TRIP_MS);
    generateHistory(store, source, days);
    const keyFile = path.join(primary.local.directory, 'backup.key');
    writeFileSync(keyFile, source.connect().key);
    const env = {
      ...(await store.listen()),
      UNDERMOON_BACKUP_KEY_FILE: keyFile,
      UNDERMOON_ENGINE: findEngine().path,
    };

    const start = ({ local }: Site, line: string): RunningProgram => {
      const args = line.replace('ARCHIVE', store.location).split(' ');
      const program = startProgram(programFile('undermoon'), args, {
        env: { ...env, UNDERMOON_BROKER: local.brokerUrl },
      });
      onTestFinished(() => program[Symbol.asyncDispose]());
      return program;
    };
    const run = async (site: Site, line: string): Promise<void> => {
      const program = start(site, line);
      expect.soft(await program.ended, program.stderr).toMatchObject({ code: 0 });
    };
    const startUntil = async (site: Site, line: string, text: string): Promise<RunningProgram> => {
      const program = start(site, line);
      const failure = program.ended.then(() => `it has exited: ${program.stdout}${program.stderr}`);
      const printed = until(text, () => program.stdout.includes(text), WAIT).then(
        () => null,
        String,
      );
      expect(await Promise.race([printed, failure])).toBeNull();
      return program;
    };
    const stop = (program: RunningProgram, signal: NodeJS.Signals = 'SIGTERM') => (
      program.kill(signal),
      program.ended
    );
    const measure = async <T>(
      name: string,
      limitMs: number,
      work: () => Promise<T>,
    ): Promise<T> => {
      const [startedAt, before] = [performance.now(), store.requests];
      const result = await work();
      const ms = Math.round(performance.now() - startedAt);
      console.info(`${days} days, ${name}: ${ms} ms, ${store.requests - before} requests`);
      expect.soft(ms, name).toBeLessThan(limitMs);
      return result;
    };
    const startArchiver = (flags = '') =>
      startUntil(
        primary,
        `backup run demo ARCHIVE --upload-interval 200ms${flags}`,
        'is restorable',
      );
    const startStandby = (flags = '') =>
      startUntil(second, `standby run demo ARCHIVE${flags}`, 'can be promoted');

    let archiver = await measure('first point of an archiver', 5000, () => startArchiver());
    expect(archiver.stdout).not.toContain('taking a snapshot');
    // An archiver that had been running all along would have kept this up to date.
    await until('the catalog is stored', () => store.has('bounds/catalog'), WAIT);
    await measure('backup list', 3000, () => run(primary, 'backup list ARCHIVE'));
    await measure('status', 3000, () => run(primary, 'status'));
    await measure('restore', 60_000, () => run(target, 'backup restore ARCHIVE demo --yes'));
    await target.stop();
    let standby = await measure('new standby', 60_000, () => startStandby());

    await stop(standby);
    const behindMs = days * DAY_MS - 3_600_000;
    await stop(await startStandby(` --at ${new Date(Date.now() - behindMs).toISOString()}`));
    await measure(`catching up ${behindMs / 3_600_000} hours`, behindMs / 20, async () => {
      const since = Date.now();
      standby = await startStandby();
      const isCurrent = async () =>
        ((await getStandby(second.options)).report?.pointTime ?? 0) > since;
      await until('it has caught up', isCurrent, { ...WAIT, intervalMs: 200 });
    });
    expect(standby.stdout).not.toContain('loading a snapshot');

    const writes = new NumberedWrites(() => primary.addresses, 1000);
    onTestFinished(() => writes.stop());
    const [before, lagsMs] = [store.requests, [] as number[]];
    const end = performance.now() + STEADY_MS;
    const sampleLag = async (): Promise<boolean> => {
      lagsMs.push((await getStandby(second.options)).lagMs ?? Infinity);
      return performance.now() >= end;
    };
    await until('the end of the measurement', sampleLag, { ...WAIT, intervalMs: 250 });
    const perDay = Math.round(((store.requests - before) * DAY_MS) / STEADY_MS);
    lagsMs.sort((a, b) => a - b);
    console.info(
      `${days} days: ${perDay} requests per day; lag ${lagsMs[lagsMs.length >> 1]} ms, at most ${lagsMs.at(-1)} ms`,
    );
    expect.soft(perDay).toBeLessThan(REQUESTS_PER_DAY_MAX);

    await stop(archiver, 'SIGKILL');
    await writes.stop();
    archiver = await measure('next point after a kill', 5000, () => startArchiver());
    const resumedAt = Date.now();
    await until(
      'the standby follows',
      async () => ((await getStandby(second.options)).report?.pointTime ?? 0) > resumedAt,
      WAIT,
    );
    await stop(archiver, 'SIGKILL');
    await measure('forced promotion', 60_000, () =>
      run(second, 'standby promote demo --force --yes'),
    );
    const last = Math.max(...writes.acknowledgedAt.keys());
    expect(await second.use((client) => client.get(`n:${last}`))).toBe(`${last}`);
    const isFenced = (): Promise<boolean> =>
      primary
        .use((client) => client.set('late', 1))
        .then(
          () => false,
          (error: Error) => error.message.startsWith('READONLY'),
        );
    await measure('fencing', 2000, async () => {
      archiver = start(primary, 'backup run demo ARCHIVE --upload-interval 200ms --keep 12h');
      await until('the old primary is fenced', isFenced, WAIT);
    });
    await measure('retention down to 12 hours', 60_000, () =>
      until('retention', () => archiver.stdout.includes('deleted expired objects'), WAIT),
    );
  },
);
