import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import Plot from 'uplot';
import { formatBytes } from '@undermoon/runtime';

import { formatTime } from '../lib/format.ts';
import { readToken, theme } from '../theme.ts';

const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

interface Series {
  readonly label: string;
  /** One value per time; `null` leaves a gap. */
  readonly values: readonly (number | null)[];
  /** A design token. Default: the series colour of its position. */
  readonly color?: string;
}

interface ChartProps {
  label: string;
  /** Unix milliseconds, ascending. */
  times: readonly number[];
  /** At most eight without a `color`, which is the number of series colours. */
  series: readonly Series[];
  format: (value: number | null | undefined) => string;
}

/** A line chart. Its legend shows the latest values or those under the pointer, and singles out a series when pressed. */
export function Chart(props: ChartProps) {
  const { label, times, series, format } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | null>(null);
  const hovered = useSignal<number | null>(null);
  const chosen = useSignal<string | null>(null);
  const labels = series.map((entry) => entry.label);
  const single = labels.find((name) => name === chosen.value);
  const identity = [theme.value, single, ...labels].join();

  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const options = createOptions(props, single, (index) => (hovered.value = index));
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
    plot.current?.setData([[...times], ...series.map(({ values }) => [...values])]);
  }, [identity, times, series]);

  const index = hovered.value ?? times.length - 1;
  const time = times[index];
  return (
    <div class="chart">
      <div ref={container} class="plot" role="img" aria-label={`Chart of ${label}`} />
      {times.length < 2 && <p class="chart-empty muted">Collecting samples…</p>}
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
      {hovered.value !== null && time !== undefined && <time>{formatTime(time)}</time>}
    </div>
  );
}

function createOptions(
  { series, format }: ChartProps,
  single: string | undefined,
  onHover: (index: number | null) => void,
): Omit<Plot.Options, 'width' | 'height'> {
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
    scales: { y: { range: (_plot, _min, max) => [0, max * 1.15 || 1] } },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? null)] },
    axes: [
      {
        ...axis,
        size: 28 * scale,
        space: 90 * scale,
        incrs: [1, 5, 15, 30, 60, 120, 300, 600, 900, 1800].map((seconds) => seconds * 1000),
        grid: { show: false },
        values: (_plot, ticks, _axis, _space, stepMs) =>
          ticks.map((tick) => formatTime(tick).slice(0, stepMs < 60_000 ? 8 : 5)),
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
      ...series.map(({ label, color }, position): Plot.Series => {
        const stroke = readToken(color ?? `series-${position}`);
        return {
          stroke,
          width: 1.5,
          show: single === undefined || single === label,
          points: { show: false },
          ...(series.length <= 2 && { fill: `${stroke}1c` }),
        };
      }),
    ],
  };
}
