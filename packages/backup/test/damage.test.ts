import { expect, it, vi } from 'vitest';

import { selectPoint } from '../src/archive/select-point.ts';
import { deleteExpired } from '../src/archiver/retention.ts';
import { listBackups, verifyBackup } from '../src/index.ts';
import { sampleArchive } from '../src/archiver/sample-archive.ts';
import { ScriptedArchive } from './scripted-archive.ts';

const { signal } = new AbortController();

/** Adds a snapshot, and one point per second. */
async function addHistory(
  points: number,
  scripted = new ScriptedArchive(),
): Promise<ScriptedArchive> {
  const timeline = await scripted.addTimeline();
  for (let i = 0; i < points; i++) {
    await scripted.append(timeline, 'INCR a');
    await scripted.mark(timeline);
  }
  return scripted;
}

it.for(['missing', 'altered'])(
  'a sample finds what is %s for the newest point, until it is back',
  async (kind) => {
    const scripted = await addHistory(3);
    const { archive, objects } = scripted;
    const newest = ['index/', 'config/'].flatMap((folder) => scripted.list(folder).slice(-1));
    const rest = ['bounds/', 'timelines/', 'snapshots/', 'logs/'].flatMap((folder) =>
      scripted.list(folder),
    );
    for (const name of [...newest, ...rest]) {
      const bytes = objects.get(name)!;
      if (kind === 'missing') objects.delete(name);
      else objects.set(name, bytes.subarray(0, -1));
      const { damage } = await sampleArchive(archive, [], signal);
      const object = kind === 'missing' ? name.replace(/^(logs.*)-\d+-\d+$/, '$1-*') : name;
      expect(damage).toMatchObject([{ object }]);
      expect((await sampleArchive(archive, damage, signal)).resolved).toEqual([]);
      objects.set(name, bytes);
      expect(await sampleArchive(archive, damage, signal)).toMatchObject({
        damage: [],
        resolved: [object],
      });
    }
  },
);

it('damage lasts after a new snapshot, until it has expired', async () => {
  const scripted = await addHistory(3);
  const { archive, objects, options } = scripted;
  for (const folder of ['index/', 'timelines/', 'snapshots/'])
    objects.delete(scripted.list(folder)[0]!);
  const { problems } = await verifyBackup(options);
  expect(problems).toHaveLength(2);
  scripted.time = 1e9;
  await addHistory(8, scripted);
  expect((await sampleArchive(archive, problems, signal)).resolved).toEqual([]);
  await deleteExpired(archive, 5000);
  const { damage, resolved } = await sampleArchive(archive, problems, signal);
  expect([damage, resolved.length]).toEqual([[], 2]);
  expect((await verifyBackup(options)).problems).toEqual([]);

  // The index that retention has kept is now the oldest.
  const [object = ''] = scripted.list('index/');
  objects.delete(object);
  expect((await sampleArchive(archive, [], signal)).damage).toMatchObject([{ object }]);
});

it('an outage of the store, or a volume that is gone, is not damage', async () => {
  const { archive, objects, options } = await addHistory(3);
  const get = vi.spyOn(options.location, 'get').mockRejectedValue(new Error('timed out'));
  await expect(sampleArchive(archive, [], signal)).rejects.toThrow('timed out');
  get.mockImplementation(async () => (objects.clear(), null));
  await expect(sampleArchive(archive, [], signal)).rejects.toThrow('archive.json is missing');
});

it('a sample reads few objects, and accounts for its requests', async () => {
  const { archive, options } = await addHistory(60);
  const [get, list] = [vi.spyOn(options.location, 'get'), vi.spyOn(options.location, 'list')];
  const { costMs } = await sampleArchive(archive, [], signal);
  expect(get.mock.calls.length).toBeLessThanOrEqual(30);
  expect(costMs).toBe(500 * (get.mock.calls.length + list.mock.calls.length));
});

it.for([
  ['oldest', [0], 1000, undefined],
  ['middle', [1, 2], 2000, 1000],
  ['newest', [2, 3], 3000, 2000],
  ['newest', [2, 3], undefined, 2000],
] as const)(
  'without the %s indexes %j, nothing is selected for %s',
  async ([, positions, at, before]) => {
    const scripted = await addHistory(4);
    const { archive, objects, options } = scripted;
    const lost = positions.map((position) => scripted.list('index/')[position]!);
    for (const name of lost) objects.delete(name);
    const message = expect.stringContaining(`${lost.at(-1)} is missing`) as string;
    expect((await listBackups(options)).problems).toEqual([message]);
    await expect(selectPoint(archive, { at })).rejects.toMatchObject({ code: 'DAMAGED', message });
    if (before === undefined) return;
    expect(await selectPoint(archive, { at: before })).toMatchObject({
      time: before,
      warnings: [],
    });
    expect(await selectPoint(archive, { at, allowStale: true })).toMatchObject({
      time: before,
      warnings: [message],
    });
  },
);

it('warns that the end is unknown without the record of the newest index', async () => {
  const { archive, objects } = await addHistory(2);
  objects.delete('bounds/newest');
  expect((await selectPoint(archive, {})).warnings).toEqual([
    expect.stringContaining('newer points may be lost'),
  ]);
});
