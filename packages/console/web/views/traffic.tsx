import { useSignal } from '@preact/signals';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import type { ClusterView, History, HistoryRange, Series, ShardView } from '../../src/api-types.ts';
import { ActionButton } from '../actions/action-button.tsx';
import { usePoll } from '../api.ts';
import { Card, Segmented, Stat } from '../components/basics.tsx';
import { Chart } from '../components/chart.tsx';
import { HealthBadge, Loaded, Memory, ServerState } from '../components/shared.tsx';
import { createNumberColumn, Table, type Column } from '../components/table.tsx';
import { capitalize, formatCount, formatInteger, pluralize } from '../lib/format.ts';
import type { ClusterProps } from './cluster-page.tsx';

const RANGES = [
  ['5m', '5 minutes'],
  ['1h', '1 hour'],
] as const;

const CHARTS: { title: string; hint: string; field: keyof Series; format: typeof formatCount }[] = [
  { title: 'Throughput', hint: 'Commands per second', field: 'opsPerSecond', format: formatCount },
  { title: 'Latency', hint: '99th percentile', field: 'p99Ms', format: formatDuration },
  { title: 'Errors', hint: 'Per second', field: 'errorsPerSecond', format: formatCount },
  { title: 'Memory', hint: 'Masters', field: 'memoryBytes', format: formatBytes },
];

const SHARD_COLUMNS: Column<ShardView>[] = [
  { header: 'Health', render: ({ health }) => <HealthBadge health={health} /> },
  {
    header: 'Slots',
    isNumeric: true,
    render: ({ slots, slotCount }) => <span title={slots}>{formatInteger(slotCount)}</span>,
  },
  {
    header: 'Master',
    render: ({ master }) => (
      <span class="address">
        {master.address} <ServerState server={master} />
      </span>
    ),
  },
  {
    header: 'Replicas',
    render: ({ replicas, sync, health }) => (
      <>
        {replicas.map((replica) => (
          <div key={replica.address}>
            <span class="address">
              {replica.address} <ServerState server={replica} />
            </span>
          </div>
        ))}
        {(replicas.length !== 1 || health !== 'ok') && <div class="muted">{capitalize(sync)}</div>}
      </>
    ),
  },
  createNumberColumn('Commands/s', 'opsPerSecond', formatCount),
  createNumberColumn('p50', 'p50Ms', formatDuration),
  createNumberColumn('p99', 'p99Ms', formatDuration),
  createNumberColumn('Keys', 'keys', formatCount),
  {
    header: 'Memory',
    isNumeric: true,
    sortBy: ({ memoryBytes }) => memoryBytes,
    render: (shard) => <Memory usage={shard} />,
  },
  {
    header: 'Actions',
    isAction: true,
    render: ({ master, masterProxy, replicas }) =>
      replicas.length > 0 && (
        <ActionButton
          look="quiet"
          action={{ kind: 'failover', proxy: masterProxy, node: master.address }}
        />
      ),
  },
];

const COMMAND_COLUMNS: Column<ClusterView['commands'][number]>[] = [
  { header: 'Command', render: ({ name }) => name.toUpperCase() },
  createNumberColumn('Commands/s', 'perSecond', formatCount),
];

const ERROR_COLUMNS: Column<ClusterView['errors'][number]>[] = [
  { header: 'Error', render: ({ type }) => type },
  { header: 'Users', render: ({ users }) => <span class="name">{formatFirst(users)}</span> },
  { header: 'Shards', render: ({ shards }) => formatFirst(shards) },
  createNumberColumn('Errors/s', 'perSecond', formatCount),
];

function formatFirst(names: readonly (string | number)[]): string {
  return names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${names.length - 3} more` : '');
}

export function TrafficView({ cluster }: ClusterProps) {
  const { name, shardCount } = cluster;
  const range = useSignal<HistoryRange>('5m');
  const shard = useSignal<number | undefined>(undefined);
  const history = usePoll('GET api/clusters/:name/history', {
    name,
    range: range.value,
    shard: shard.value,
  });
  const charted = history.data?.shards.length ?? shardCount;
  return (
    <>
      <ClusterStats cluster={cluster} />
      <div class="row">
        <Segmented
          label="Time range"
          options={RANGES}
          value={range.value}
          onChange={(value) => (range.value = value)}
        />
        {shard.value === undefined ? (
          charted > 0 &&
          charted < shardCount && (
            <span class="muted">
              The {charted} busiest of {shardCount} shards
            </span>
          )
        ) : (
          <button type="button" class="button" onClick={() => (shard.value = undefined)}>
            Show all shards
          </button>
        )}
      </div>
      <div class="columns">
        {CHARTS.map(({ title, hint, field, format }) => (
          <Card key={title} title={title} hint={hint}>
            <Loaded from={history}>
              {(data) => (
                <Chart
                  label={title}
                  times={data.times}
                  series={toSeries(data, field)}
                  format={format}
                />
              )}
            </Loaded>
          </Card>
        ))}
      </div>
      <Details name={name} onSelect={(selected) => (shard.value = selected)} />
    </>
  );
}

function Details({ name, onSelect }: { name: string; onSelect: (shard: number) => void }) {
  const details = usePoll('GET api/clusters/:name', { name });
  const shardColumn: Column<ShardView> = {
    header: 'Shard',
    render: (row) => (
      <button
        type="button"
        class="link strong"
        title="Chart only this shard"
        onClick={() => {
          onSelect(row.shard);
          scrollTo(0, 0);
        }}
      >
        Shard {row.shard}
      </button>
    ),
  };
  return (
    <Loaded from={details}>
      {({ commands, errors, shards }) => (
        <>
          <div class="columns">
            <Card title="Traffic by command">
              <Table
                label="Commands"
                columns={COMMAND_COLUMNS}
                rows={commands}
                empty="No commands"
                pageSize={6}
              />
            </Card>
            <Card title="Errors by type" hint="Last 8 seconds">
              <Table
                label="Error types"
                columns={ERROR_COLUMNS}
                rows={errors}
                empty="No errors"
                pageSize={6}
              />
            </Card>
          </div>
          <Card title="Shards">
            <Table
              label="Shards"
              columns={[shardColumn, ...SHARD_COLUMNS]}
              rows={shards}
              getKey={(row) => row.shard}
              pageSize={16}
            />
          </Card>
        </>
      )}
    </Loaded>
  );
}

function toSeries({ shards, total }: History, field: keyof Series) {
  const lines = shards.map((series) => ({ label: `Shard ${series.shard}`, values: series[field] }));
  if (field !== 'errorsPerSecond') return lines;
  // The errors that proxies return themselves, as during a failover, belong to no shard.
  return [...lines, { label: 'All clients', values: total[field], color: 'critical' }];
}

function ClusterStats({ cluster }: Pick<ClusterProps, 'cluster'>) {
  return (
    <dl class="stats">
      <Stat label="Commands per second" value={formatCount(cluster.opsPerSecond)}>
        {formatCount(cluster.errorsPerSecond)} errors per second
      </Stat>
      <Stat label="Latency, p99" value={formatDuration(cluster.p99Ms)}>
        median {formatDuration(cluster.p50Ms)}
      </Stat>
      <Stat label="Memory" value={formatBytes(cluster.memoryBytes)}>
        {cluster.maxMemoryBytes !== null && `of ${formatBytes(cluster.maxMemoryBytes)} · `}
        {formatCount(cluster.keys)} keys
      </Stat>
      <Stat label="Shards" value={formatInteger(cluster.shardCount)}>
        {cluster.replicas === 0 ? 'No replicas' : `${pluralize(cluster.replicas, 'replica')} each`}{' '}
        · {pluralize(cluster.proxyCount, 'proxy', 'proxies')}
        {cluster.freeServerCount > 0 && ` · ${pluralize(cluster.freeServerCount, 'free server')}`}
      </Stat>
    </dl>
  );
}

/** The recent throughput of a whole cluster. */
export function TotalChart({ cluster }: { cluster: string }) {
  const history = usePoll('GET api/clusters/:name/history', { name: cluster });
  return (
    <Card title="Throughput" hint={`${cluster} · last 5 minutes`}>
      <Loaded from={history}>
        {({ times, total }) => (
          <Chart
            label="Throughput"
            times={times}
            format={formatCount}
            series={[
              { label: 'Commands/s', values: total.opsPerSecond },
              ...(total.errorsPerSecond.some(Boolean)
                ? [{ label: 'Errors/s', values: total.errorsPerSecond, color: 'critical' }]
                : []),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
