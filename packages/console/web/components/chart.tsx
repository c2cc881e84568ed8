import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import Plot from 'uplot';
import { formatBytes } from '@undermoon/runtime';

import { getServerTime } from '../api.ts';
import { formatMoment, formatTimeOfDay } from '../lib/format.ts';
import { findMarkersAt, MARKER_STYLES, type Marker } from '../lib/markers.ts';
import { readToken, theme } from '../theme.ts';

const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);
const TICK_SECONDS = [
  1, 5, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14_400, 21_600, 43_200,
];
const NOTES_MAX = 3;

type Values = readonly (number | null)[];

interface Series {
  readonly label: string;
  /** One value per time; `null` leaves a gap. */
  readonly values: Values;
  /** The range of the samples behind each value. */
  readonly band?: readonly [highest: Values, lowest: Values];
  /** A design token. Default: the series colour of its position. */
  readonly color?: string;
}

interface ChartProps {
  label: string;
  /** Unix milliseconds, ascending. */
  times: readonly number[];
  /** The time that a point stands for. */
  stepMs: number;
  markers?: readonly Marker[];
  /** The top of the scale. Default: above the highest value. */
  max?: number | undefined;
  /** At most eight without a `color`, which is the number of series colours. */
  series: readonly Series[];
  format: (value: number | null | undefined) => string;
}

/** A line chart. Its legend shows the latest values or those under the pointer, and singles out a series when pressed. */
export function Chart(props: ChartProps) {
  const { label, times, stepMs, series, markers = [], format } = props;
  const latest = useRef(props);
  latest.current = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | null>(null);
  const hovered = useSignal<number | null>(null);
  const chosen = useSignal<string | null>(null);
  const labels = series.map((entry) => entry.label);
  const single = labels.find((name) => name === chosen.value);
  const identity = [theme.value, single, stepMs, ...labels].join();

  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const options = createOptions(latest, single, (index) => (hovered.value = index));
    const measure = () => ({ width: element.clientWidth, height: element.clientHeight });
    const created = new Plot({ ...options, ...measure() }, undefined, element);
    const observer = new ResizeObserver(() => created.setSize(measure()));
    observer.observe(element);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [identity]);
  useEffect(() => {
    const columns = [
      ...series.map(({ values }) => values),
      ...series.flatMap(({ band }) => band ?? []),
    ];
    plot.current?.setData([[...times], ...columns.map((values) => [...values])]);
  }, [identity, times, series, markers.length]);

  const index = hovered.value ?? times.length - 1;
  const time = times[index];
  const isEmpty = series.every(({ values }) => values.every((value) => value === null));
  return (
    <div class="chart">
      <div ref={container} class="plot" role="img" aria-label={`Chart of ${label}`} />
      {(times.length < 2 || isEmpty) && (
        <p class="chart-empty muted">
          {times.length < 2 ? 'Collecting samples…' : 'No data in this period'}
        </p>
      )}
      {hovered.value !== null && time !== undefined && <Notes {...props} time={time} />}
      <div class="legend" role="group" aria-label={`Legend of ${label}`}>
        {series.map(({ label: name, values, color }, position) => (
          <button
            key={name}
            type="button"
            aria-pressed={name === single}
            onClick={() => (chosen.value = name === single ? null : name)}
          >
            <span
              class="swatch"
              style={{ background: `var(--${color ?? `series-${position}`})` }}
            />
            {name} <b>{format(values[index])}</b>
          </button>
        ))}
      </div>
      {hovered.value !== null && time !== undefined && (
        <time>{formatMoment(time, getServerTime())}</time>
      )}
    </div>
  );
}

/** Describes the markers near a time. */
function Notes({ times, stepMs, markers = [], time }: ChartProps & { time: number }) {
  const toleranceMs = Math.max(stepMs, ((times.at(-1) ?? 0) - (times[0] ?? 0)) / 100);
  const notes = findMarkersAt(markers, time, toleranceMs);
  return (
    notes.length > 0 && (
      <ul class="chart-notes">
        {notes.slice(0, NOTES_MAX).map(({ kind, text }) => (
          <li>
            <MarkerLabel kind={kind} /> {text}
          </li>
        ))}
      </ul>
    )
  );
}

/** Names a kind of marker, next to a sample of it. */
export function MarkerLabel({ kind }: Pick<Marker, 'kind'>) {
  const { label, color } = MARKER_STYLES[kind];
  return (
    <span class={`marker marker-${kind}`} style={{ '--marker': `var(--${color})` }}>
      {label}
    </span>
  );
}

/** Draws an event as a dashed line, and an incident as a shaded period. */
function drawMarkers(plot: Plot, markers: readonly Marker[]): void {
  const { ctx, bbox } = plot;
  const { min = 0, max = 0 } = plot.scales['x'] ?? {};
  const toX = (time: number) => plot.valToPos(Math.min(max, Math.max(min, time)), 'x', true);
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([4 * devicePixelRatio, 3 * devicePixelRatio]);
  for (const [kind, { color }] of Object.entries(MARKER_STYLES)) {
    ctx.strokeStyle = readToken(color);
    ctx.fillStyle = `${readToken(color)}30`;
    ctx.beginPath();
    for (const { from, to } of markers.filter((each) => each.kind === kind && each.to >= min)) {
      const x = Math.round(toX(from));
      if (kind === 'incident') {
        ctx.rect(x, bbox.top, Math.max(4 * devicePixelRatio, toX(to) - x), bbox.height);
      } else {
        ctx.moveTo(x + 0.5, bbox.top);
        ctx.lineTo(x + 0.5, bbox.top + bbox.height);
      }
    }
    if (kind === 'incident') ctx.fill();
    else ctx.stroke();
  }
  ctx.restore();
}

function createOptions(
  latest: { readonly current: ChartProps },
  single: string | undefined,
  onHover: (index: number | null) => void,
): Omit<Plot.Options, 'width' | 'height'> {
  const { series, format, stepMs, max: top } = latest.current;
  const lines = series.map(({ label, color, band }, position) => ({
    stroke: readToken(color ?? `series-${position}`),
    show: single === undefined || single === label,
    band,
  }));
  const banded = lines.filter(({ band }) => band);
  // The page's font grows on a wall screen.
  const scale = parseFloat(getComputedStyle(document.documentElement).fontSize) / 16;
  const axis = {
    stroke: readToken('muted'),
    font: `${Math.round(11 * scale)}px ${readToken('sans')}`,
    ticks: { show: false },
  };
  return {
    ms: 1,
    padding: [10, 34 * scale, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { range: (_plot, min, max) => [min, max + stepMs] },
      y: { range: (_plot, _min, max) => [0, top ?? (max * 1.15 || 1)] },
    },
    bands: banded.map(({ stroke }, index) => {
      const highest = 1 + lines.length + 2 * index;
      return { series: [highest, highest + 1], fill: `${stroke}1c` };
    }),
    hooks: {
      setCursor: [({ cursor }) => onHover(cursor.idx ?? null)],
      drawAxes: [(plot) => drawMarkers(plot, latest.current.markers ?? [])],
    },
    axes: [
      {
        ...axis,
        size: 28 * scale,
        space: 90 * scale,
        incrs: TICK_SECONDS.map((seconds) => seconds * 1000),
        grid: { show: false },
        values: (_plot, ticks, _axis, _space, tickMs) =>
          ticks.map((tick) => formatTimeOfDay(tick).slice(0, tickMs < 60_000 ? 8 : 5)),
      },
      {
        ...axis,
        size: 62 * scale,
        ...(format === formatBytes && { incrs: POWERS_OF_TWO }),
        space: 36 * scale,
        grid: { stroke: readToken('line'), width: 1 },
        values: (_plot, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...lines.map(({ stroke, show, band }): Plot.Series => ({
        stroke,
        width: 1.5,
        show,
        points: { show: false },
        ...(series.length <= 2 && !band && { fill: `${stroke}1c` }),
      })),
      ...banded.flatMap(({ stroke, show }): Plot.Series[] =>
        [0, 1].map(() => ({ stroke: `${stroke}70`, width: 0.75, show, points: { show: false } })),
      ),
    ],
  };
}
