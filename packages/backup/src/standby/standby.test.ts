import { silentLogger } from '@undermoon/runtime';
import { expect, it, vi } from 'vitest';

import { ScriptedArchive } from '../../test/scripted-archive.ts';
import { Points } from './points.ts';
import { Standby, type StandbyOptions } from './standby.ts';

const DAY_MS = 86_400_000;

it('keeps the data of an interrupted promotion after the break behind it has expired', async () => {
  const scripted = new ScriptedArchive();
  scripted.time = 10 * DAY_MS;
  await scripted.mark(await scripted.addTimeline());
  const request = vi.fn<() => Promise<void>>(() => Promise.reject(new Error('it began to load')));
  // The promotion has made the servers masters, which ends their position and the hold in it.
  const layout = { shards: new Map([[1, { position: null }]]), request };
  const standby = new Standby({
    layout,
    points: new Points(undefined),
    logger: silentLogger,
    isFixed: false,
    acceptsBreaks: false,
  } as unknown as StandbyOptions);
  standby.recall(DAY_MS);
  await expect(
    standby.advance(scripted.archive, { isThorough: true, repairs: false }),
  ).rejects.toMatchObject({ code: 'BREAK' });
  expect(request).not.toHaveBeenCalled();
});
