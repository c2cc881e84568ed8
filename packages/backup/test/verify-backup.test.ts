import { rmSync } from 'node:fs';
import path from 'node:path';

import { expect, it } from 'vitest';

import { listParts, openArchive } from '../src/archive/archive.ts';
import { createName } from '../src/archive/layout.ts';
import { selectPoint } from '../src/archive/select-point.ts';
import { deleteExpired } from '../src/archiver/retention.ts';
import { verifyBackup, type Progress } from '../src/index.ts';
import { writeRound } from './memory-archive.ts';
import { recordArchive } from './recorded-archive.ts';
import { ScriptedArchive } from './scripted-archive.ts';

/** Adds a snapshot whose log only its child needs, and three indexes. */
async function addHistory(archive = new ScriptedArchive()): Promise<ScriptedArchive> {
  const root = await archive.addTimeline();
  await archive.append(root, 'INCR a');
  const child = await archive.addTimeline({ parent: root.name, start: root.end });
  for (let i = 0; i < 3; i++) {
    await archive.append(child, 'INCR a');
    await archive.mark(child);
  }
  return archive;
}

async function findDamage({ options }: ScriptedArchive): Promise<string[]> {
  return (await verifyBackup(options)).problems.map(({ object }) => object).toSorted();
}

it('names any missing object', async () => {
  const archive = await addHistory();
  expect(await verifyBackup(archive.options)).toMatchObject({
    objects: 13,
    marks: 3,
    problems: [],
  });
  for (const name of archive.list('').slice(1)) {
    const bytes = archive.objects.get(name)!;
    archive.objects.delete(name);
    const expected = name.replace(/^(logs.*)-\d+-\d+$/, '$1-*');
    expect(await findDamage(archive)).toEqual([expected]);
    archive.objects.set(name, bytes);
  }
});

it('collects all truncated and altered objects', async () => {
  const archive = await addHistory();
  const names = archive.list('').slice(1);
  for (const name of names) {
    const bytes = archive.objects.get(name)!;
    archive.objects.set(name, name.startsWith('logs/') ? bytes.fill(0) : bytes.subarray(0, -1));
  }
  expect(await findDamage(archive)).toEqual(names);
});

it.for([
  ['index/', -1, 2000],
  ['index/', 1, 3000],
  ['config/', -1, 2000],
  ['logs/', -1, 2000],
  ['logs/', -2, 1000],
  ['logs/', 0, null],
  ['snapshots/', 0, null],
  ['timelines/', 0, null],
] as const)('finds the newest point that does not need %s%i', async ([folder, at, time]) => {
  const { objects, options } = await addHistory();
  const name = [...objects.keys()].filter((key) => key.startsWith(folder)).at(at)!;
  objects.set(name, objects.get(name)!.subarray(0, -1));
  expect((await verifyBackup(options)).newestIntactTime).toBe(time);
  objects.delete(name);
  expect((await verifyBackup(options)).newestIntactTime).toBe(time);
});

it('rejects a wrong key and an empty archive', async () => {
  const { options } = await addHistory();
  await expect(verifyBackup({ ...options, key: '8'.repeat(64) })).rejects.toMatchObject({
    code: 'WRONG_KEY',
  });
  await expect(verifyBackup(new ScriptedArchive().options)).rejects.toMatchObject({
    code: 'NOT_COVERED',
  });
});

it.each(['index/', 'timelines/', 'logs/', ''])(
  'tolerates uploads and retention just after listing "%s"',
  async (trigger) => {
    const archive = await addHistory();
    archive.time = 1e9;
    await addHistory(archive);
    let deleted = 0;
    const list = async (folder: string): Promise<string[]> => {
      const names = archive.list(folder);
      if (folder === trigger && deleted === 0) {
        await addHistory(archive);
        deleted = await deleteExpired(archive.archive, 5000);
      }
      return names;
    };
    const location = { ...archive.options.location, list };
    expect((await verifyBackup({ ...archive.options, location })).problems).toEqual([]);
    expect(deleted).toBe(13);
  },
);

it('replays a single snapshot, and finds a later one that differs from the log', async () => {
  const { location, key, engine } = await recordArchive([
    { snapshot: ['SET a 1'], log: ['INCR a'] },
  ]);
  const options = { location, key, engine, replay: true };
  expect(await verifyBackup(options)).toMatchObject({ replays: 1, comparisons: 0, problems: [] });

  // The old snapshot poses as one that was taken after the INCR.
  const archive = await openArchive({ location, key });
  const mark = (await selectPoint(archive, {})).marks[0]!;
  const time = mark.time + 1;
  const original = await archive.readTimeline(mark.timeline);
  const forged = { ...original, name: createName(time), start: mark.offset };
  const parts = await Promise.all(listParts(original).map((name) => archive.read(name)));
  for (const [i, name] of listParts(forged).entries()) await archive.write(name, parts[i]!);
  await archive.write(`timelines/${forged.name}`, forged);
  await writeRound(archive, [{ ...mark, sequence: time, time, timeline: forged.name }]);
  expect(await verifyBackup(options)).toMatchObject({
    comparisons: 1,
    problems: [{ object: `snapshots/${forged.name}` }],
  });

  // The old snapshot disappears during the check. That is damage, unless its index has expired too.
  const verifyWithout = (names: string[]) => {
    const onProgress = ({ phase }: Progress): void => {
      for (const name of phase === 'replay' ? names : [])
        rmSync(path.join(location, name), { force: true });
    };
    return verifyBackup({ ...options, onProgress });
  };
  const [part, index] = [listParts(original)[0]!, (await archive.listIndexes())[0]!.name];
  await expect(verifyWithout([part])).rejects.toMatchObject({ code: 'DAMAGED' });
  await archive.write(part, parts[0]!);
  expect(await verifyWithout([index, part])).toMatchObject({ comparisons: 0, problems: [] });
});
