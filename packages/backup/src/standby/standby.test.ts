import type { Buffer } from 'node:buffer';

import { silentLogger } from '@undermoon/runtime';
import { expect, it, vi } from 'vitest';

import { ScriptedArchive } from '../../test/scripted-archive.ts';
import { LogReader } from './log-path.ts';
import { Points } from './points.ts';
import type { LogPlace } from './position.ts';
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

it.each([
  ['one instant', false, ['before', 'during', 'after']],
  ['a skewed round', true, ['before']],
])(
  'applies only the log that every cut has ahead of a promotion at %s',
  async (_, isSkewed, keys) => {
    const scripted = new ScriptedArchive();
    const timeline = await scripted.addTimeline();
    await scripted.append(timeline, 'SET before 1', 'SET during 1', 'SET after 1');
    await scripted.mark(timeline);
    const point = await new Points(undefined).fetchNewest(scripted.archive);
    const skew = isSkewed && { earliestOffset: 32, settledOffset: 64 };
    const marks = point.marks.map((mark) => ({ ...mark, ...skew }));
    const { name, replicationId } = timeline;
    let applied = '';
    const shard = {
      reader: new LogReader(),
      position: { replicationId, offset: 0, timeline: name, listFrom: 0 },
      async apply(log: Buffer, place: LogPlace) {
        applied += String(log);
        shard.position = place;
      },
      checkHead: async () => undefined,
    };
    const standby = new Standby({
      layout: { shards: new Map([[1, shard]]), request: async () => undefined },
      points: { fetchNewest: async () => ({ ...point, marks }) },
    } as unknown as StandbyOptions);
    vi.spyOn(standby, 'copyConfig').mockResolvedValue();
    await standby.advance(scripted.archive, { isThorough: true, repairs: false });
    // A promotion does this before and after its mark.
    for (let i = 0; i < 2; i++) await standby.applyTails();
    expect(applied.match(/[a-z]+/g)).toEqual(keys);
    expect(standby.held?.tails.get(1)?.offset).toBe(applied.length);
  },
);
