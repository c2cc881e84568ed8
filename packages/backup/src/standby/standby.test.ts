import { silentLogger } from '@undermoon/runtime';
import { expect, it } from 'vitest';

import { ScriptedArchive } from '../../test/scripted-archive.ts';
import { Points } from './points.ts';
import { Standby, type StandbyOptions } from './standby.ts';

const DAY_MS = 86_400_000;

it.each([
  ['keeps data without a position', false, 'keeps its data'],
  ['loads empty servers', true, 'it began to load'],
])('%s once the breaks after its last point may have expired', async (_, isEmpty, outcome) => {
  const scripted = new ScriptedArchive();
  scripted.time = 10 * DAY_MS;
  await scripted.mark(await scripted.addTimeline());
  const request = (): Promise<void> => Promise.reject(new Error('it began to load'));
  // A restart or a promotion ends the servers' position and the hold in it.
  const layout = { shards: new Map([[1, { position: null, isEmpty }]]), request };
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
  ).rejects.toThrow(outcome);
});
