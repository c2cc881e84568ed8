import { expect, it } from 'vitest';

import { createMark, createMemoryArchive, writeTimeline } from '../../test/memory-archive.ts';
import { LogReader } from './log-path.ts';

it('finds the way across a month of snapshots, or that there is none', async () => {
  const { archive } = await createMemoryArchive();
  const names: string[] = [];
  for (let day = 1; day <= 31; day++)
    names.push(await writeTimeline(archive, day, ['ab'], { parent: null, start: 2 * day }));
  const mark = createMark(40, { timeline: names.at(-1)!, offset: 64 });
  const findFrom = (offset: number) =>
    new LogReader().findPath(
      archive,
      { replicationId: 'id', offset, timeline: '', listFrom: 0 },
      mark,
    );
  expect((await findFrom(3))?.pieces).toHaveLength(31);
  expect(await findFrom(1)).toBeNull();
});
