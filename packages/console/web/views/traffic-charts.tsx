import { formatBytes, formatDuration, nameSome } from '@undermoon/runtime';

import type { ClusterView, ErrorView, History, Series } from '../../src/api-types.ts';
import { getServerTime, type Polled } from '../api.ts';
import { Card, Segmented } from '../components/basics.tsx';
import { Chart, MarkerLabel } from '../components/chart.tsx';
import { Loaded } from '../components/shared.tsx';
import { createNumberColumn, Table, type Column } from '../components/table.tsx';
import { formatCount, formatMoment, formatPercent, UNKNOWN } from '../lib/format.ts';
import type { Marker } from '../lib/markers.ts';
import { chartRange as range } from '../route.ts';

export const formatRatio: typeof formatCount = (value) =>
  typeof value === 'number' ? formatPercent(value) : UNKNOWN;

const CHARTS: (readonly [string, hint: string, keyof Series, typeof formatCount])[] = [
  ['Throughput', 'Commands per second', 'opsPerSecond', formatCount],
  ['Latency', '99th percentile', 'p99Ms', formatDuration],
  ['Errors', 'Per second', 'errorsPerSecond', formatCount],
  ['Memory', 'Masters', 'memoryBytes', formatBytes],
  ['Proxy CPU', 'Busiest thread. Near 100%, add threads or proxies', 'proxyCpu', formatRatio],
  ['Server CPU', 'Busiest server. Near 100%, add shards', 'serverCpu', formatRatio],
  ['Connections', 'To the proxy of each master', 'connections', formatCount],
  ['Hit rate', 'Reads that found their key', 'hitRate', formatRatio],
  ['Evictions', 'Keys per second', 'evictionsPerSecond', formatCount],
  ['Replication lag', 'The slowest running replica', 'lagMs', formatDuration],
];

const ERROR_COLUMNS: Column<ErrorView>[] = [
  { header: 'Error', render: ({ type }) => type },
  { header: 'Sample command', render: ({ sample }) => sample?.toUpperCase() ?? UNKNOWN },
  { header: 'Users', render: ({ users }) => <span class="name">{nameSome(users)}</span> },
  { header: 'Shards', render: ({ shards }) => nameSome(shards) },
  { header: 'Last seen', render: ({ lastAt }) => formatMoment(lastAt, getServerTime()) },
  createNumberColumn('Errors', 'count', formatCount),
];

const MARKER_COLUMNS: Column<Marker>[] = [
  { header: 'Time', render: ({ from }) => formatMoment(from, getServerTime()) },
  { header: 'Marker', render: ({ kind }) => <MarkerLabel kind={kind} /> },
  { header: 'Event', render: ({ text }) => <p class="prose">{text}</p> },
];

const RANGES = [
  ['5m', '5 minutes'],
  ['1h', '1 hour'],
  ['24h', '24 hours'],
] as const;

const COMMAND_COLUMNS: Column<ClusterView['commands'][number]>[] = [
  { header: 'Command', render: ({ name }) => name.toUpperCase() },
  createNumberColumn('Commands/s', 'perSecond', formatCount),
];

export function RangePicker() {
  return (
    <Segmented
      label="Time range"
      options={RANGES}
      value={range.value}
      onChange={(value) => (range.value = value)}
    />
  );
}

export function CommandRates({ commands }: Pick<ClusterView, 'commands'>) {
  return (
    <Card title="Traffic by command" hint="Now">
      <Table
        label="Commands"
        columns={COMMAND_COLUMNS}
        rows={commands}
        empty="No commands"
        pageSize={6}
      />
    </Card>
  );
}

/** The charts of a period, followed by its errors and its events. */
export function TrafficCharts(props: {
  history: Polled<History>;
  markers: Polled<readonly Marker[]>;
  period: string;
}) {
  const { history, markers, period } = props;
  return (
    <>
      <div class="columns">
        {CHARTS.map(([title, hint, field, format]) => (
          <Card key={title} title={title} hint={hint}>
            <Loaded from={history}>
              {(data) => (
                <Chart
                  label={title}
                  times={data.times}
                  stepMs={data.stepMs}
                  series={toSeries(data, field)}
                  markers={markers.data ?? []}
                  format={format}
                  max={format === formatRatio ? 1 : undefined}
                />
              )}
            </Loaded>
          </Card>
        ))}
      </div>
      <Card title="Errors by type" hint={`Last ${period}, all shards, estimated`}>
        <Loaded from={history}>
          {({ errors }) => (
            <Table
              label="Error types"
              columns={ERROR_COLUMNS}
              rows={errors}
              empty="No errors"
              pageSize={6}
            />
          )}
        </Loaded>
      </Card>
      <Card title="Marked events" hint={`Last ${period}`}>
        <Loaded from={markers}>
          {(rows) => (
            <Table
              label="Markers"
              columns={MARKER_COLUMNS}
              rows={rows}
              empty="No failovers, switchovers, scaling or incidents"
              pageSize={6}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

function toSeries({ shards, total, stepMs }: History, field: keyof Series) {
  const hasBand = field === 'opsPerSecond' && stepMs > 1000;
  const lines = shards.map((series) => ({
    label: `Shard ${series.shard}`,
    values: series[field],
    ...(hasBand && { band: [series.highestOpsPerSecond, series.lowestOpsPerSecond] as const }),
  }));
  // A proxy without a master belongs to no shard, but can serve clients.
  if (field === 'proxyCpu') return [...lines, { label: 'Busiest proxy', values: total[field] }];
  if (field !== 'errorsPerSecond') return lines;
  // The errors that proxies return themselves, as during a failover, belong to no shard.
  return [...lines, { label: 'All clients', values: total[field], color: 'critical' }];
}
