import { useSignal } from '@preact/signals';
import { useEffect, useMemo, useRef } from 'preact/hooks';

import type { SlotHeat } from '../../src/api-types.ts';
import { formatCount, formatTimeOfDay } from '../lib/format.ts';
import {
  findHeatCeiling,
  findPeaks,
  HEAT_LEVELS,
  toColumnEdges,
  toHeatLevel,
} from '../lib/scales.ts';
import { readToken, theme } from '../theme.ts';

const SLOT_COUNT = 16_384;
const WIDTH_PX = 1200;
const MAX_BANDS = 64;
const LEVELS = Array.from({ length: HEAT_LEVELS }, (_, level) => level);

export function describeBucket({ slotsPerBucket }: SlotHeat, bucket: number): string {
  return `${bucket * slotsPerBucket}–${(bucket + 1) * slotsPerBucket - 1}`;
}

/** Accesses by slot (top to bottom) and time (left to right). */
export function HeatMap({ heat }: { heat: SlotHeat }) {
  const { times, rows, owners } = heat;
  const canvas = useRef<HTMLCanvasElement>(null);
  const pointer = useSignal<{ x: number; y: number } | null>(null);
  const bands = Math.min(MAX_BANDS, SLOT_COUNT / heat.slotsPerBucket);
  const ceiling = useMemo(() => findHeatCeiling(rows), [rows]);
  const edges = toColumnEdges(times);

  useEffect(() => {
    const context = canvas.current?.getContext('2d');
    if (context) draw(context, rows, edges, ceiling);
  }, [heat, theme.value]);

  const describeCell = ({ x, y }: { x: number; y: number }) => {
    const column = edges.findLastIndex((edge) => edge <= x);
    const time = times[column];
    const peak = findPeaks(rows[column] ?? [], bands)[Math.floor(y * bands)];
    if (time === undefined || peak === undefined) return null;
    const { bucket, rate } = peak;
    return `${formatTimeOfDay(time)} · slots ${describeBucket(heat, bucket)} · ${formatCount(rate)}/s`;
  };
  // Labels of narrower ranges would overlap.
  const labelled = owners.filter(({ start, end }) => end - start >= SLOT_COUNT / 20);
  return (
    <div class="heat">
      <div class="heat-owners">
        {(labelled.length > 0 ? labelled : [null]).map((owner) => (
          <Owner owner={owner} />
        ))}
      </div>
      <canvas
        ref={canvas}
        width={WIDTH_PX}
        height={bands}
        role="img"
        aria-label="Heat map of accesses by slot over time. The table of busiest slots has the latest values."
        onPointerMove={({ offsetX, offsetY, currentTarget: { clientWidth, clientHeight } }) =>
          (pointer.value = { x: offsetX / clientWidth, y: offsetY / clientHeight })
        }
        onPointerLeave={() => (pointer.value = null)}
      />
      <div class="heat-footer">
        <time>{formatTimeOfDay(times[0] ?? 0)}</time>
        <time>{formatTimeOfDay(times.at(-1) ?? 0)}</time>
      </div>
      <div class="heat-footer">
        <span class="heat-legend">
          0
          <span>
            {LEVELS.map((level) => (
              <span key={level} style={{ background: `var(--heat-${level})` }} />
            ))}
          </span>
          {formatCount(ceiling)} accesses/s
        </span>
        <span>{pointer.value && describeCell(pointer.value)}</span>
      </div>
    </div>
  );
}

function Owner({ owner }: { owner: SlotHeat['owners'][number] | null }) {
  const { start, end } = owner ?? { start: 0, end: SLOT_COUNT - 1 };
  const toPercent = (slots: number) => `${(slots / SLOT_COUNT) * 100}%`;
  return (
    <span style={{ top: toPercent(start), height: toPercent(end - start + 1) }}>
      {owner ? `Shard ${owner.shard}` : 'All slots'}
    </span>
  );
}

function draw(
  context: CanvasRenderingContext2D,
  rows: SlotHeat['rows'],
  edges: readonly number[],
  ceiling: number,
): void {
  const colors = LEVELS.map((level) => readToken(`heat-${level}`));
  const pixels = edges.map((edge) => Math.round(edge * WIDTH_PX));
  for (const [column, row] of rows.entries()) {
    const [left = 0, right = 0] = pixels.slice(column, column + 2);
    for (const [band, { rate }] of findPeaks(row, context.canvas.height).entries()) {
      context.fillStyle = colors[toHeatLevel(rate, ceiling)] ?? '';
      context.fillRect(left, band, right - left, 1);
    }
  }
}
