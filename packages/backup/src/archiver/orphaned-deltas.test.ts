import { Buffer } from 'node:buffer';

import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { expect, it, onTestFinished, vi } from 'vitest';

import { createArchiver } from '../../test/create-archiver.ts';
import {
  createMark,
  createMemoryArchive,
  writeRound,
  writeTimeline,
} from '../../test/memory-archive.ts';
import { openArchive } from '../archive/archive.ts';
import { EMPTY_TREND } from '../archive/breaks.ts';
import { encodeDelta } from '../archive/deltas.ts';
import { formatIndexName } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import type { ObjectStore } from '../store/object-store.ts';
import { sweepDeltas } from './orphaned-deltas.ts';
import { Servers } from './servers.ts';

/** Returns an archive with a point per second up to 5000, and one at 6000 that is only in a delta. */
async function createAbandonedArchive() {
  const { archive, objects } = await createMemoryArchive();
  const timeline = await writeTimeline(archive, 0, ['ab']);
  let previous: string | null = null;
  for (let time = 1000; time <= 5000; time += 1000)
    previous = await writeRound(archive, [createMark(time, { timeline, offset: 2 })], previous);
  const marks = [createMark(6000, { timeline, offset: 3 })];
  const range = { from: 2, to: 3, mergedFrom: 2, sequence: 6000, database: 0 };
  const segments = [{ ...range, timeline, contents: Buffer.from('c') }];
  const fields = { archiverTime: 6000, isFull: true, hasBreak: false, run: 'a' };
  const delta = formatIndexName(marks, fields, 'deltas/');
  await archive.write(delta, encodeDelta({ previous, marks, trend: EMPTY_TREND, segments }));
  return { archive, objects, timeline, delta };
}

it('starts on a full disk if a shorter retention makes room for the deltas', async () => {
  const { archive } = await createAbandonedArchive();
  let isFull = true;
  const store: ObjectStore = {
    ...archive.store,
    put: (name, bytes) =>
      isFull ? Promise.reject(new BackupError('STORE', 'ENOSPC')) : archive.store.put(name, bytes),
    delete(name) {
      isFull = false;
      return archive.store.delete(name);
    },
  };
  const config = { ...DEFAULT_CLUSTER_CONFIG, backupArchiveId: archive.manifest.id };
  const broker = {
    users: async () => ({ users: [] }),
    backups: async () => [],
    cluster: async () => ({ name: 'demo', epoch: 1, config, nodes: [] }),
  };
  const survey = { samples: new Map(), failures: new Map() };
  vi.spyOn(Servers.prototype, 'survey').mockResolvedValue(survey);
  onTestFinished(() => void vi.restoreAllMocks());
  const start = (keepMs: number): Promise<void> => {
    const archiver = createArchiver(broker, {
      mode: 'continuous',
      archive: archive.withStore(store, new AbortController().signal),
      snapshotIntervalMs: 86_400_000,
      keepMs,
    });
    onTestFinished(() => archiver.close());
    return archiver.start();
  };
  await expect(start(60_000)).rejects.toThrow('ENOSPC');
  await start(2000);
  expect((await archive.listIndexes()).map(({ last }) => last)).toEqual([3000, 4000, 5000, 6000]);
});

it('keeps the deltas of a timeline whose key it lacks', async () => {
  const { archive, objects, timeline, delta } = await createAbandonedArchive();
  const beforeRotation = await openArchive({ location: archive.store, key: 'cd'.repeat(32) });
  await beforeRotation.write(`timelines/${timeline}`, await archive.readTimeline(timeline));
  const marks = [createMark(3_600_000)];
  const fields = { archiverTime: 3_600_000, isFull: true, hasBreak: false, run: 'b' };
  const index = { previous: null, marks, trend: EMPTY_TREND };
  await archive.write(formatIndexName(marks, fields), index);
  await expect(sweepDeltas(archive, await archive.listIndexes())).rejects.toMatchObject({
    code: 'WRONG_KEY',
  });
  expect(objects.has(delta)).toBe(true);
});
