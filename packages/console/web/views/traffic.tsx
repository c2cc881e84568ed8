import { useSignal } from '@preact/signals';
import { formatBytes, formatDuration } from '@undermoon/runtime';

import type { ShardView, Timeline } from '../../src/api-types.ts';
import { ActionButton } from '../actions/action-button.tsx';
import { getServerTime, usePoll } from '../api.ts';
import { Badge, Card, Stat } from '../components/basics.tsx';
import { Chart, MarkerLabel } from '../components/chart.tsx';
import { HealthBadge, Loaded, ServerState, MEMORY_COLUMN } from '../components/shared.tsx';
import { createNumberColumn, Table, type Column } from '../components/table.tsx';
import { capitalize, formatCount, formatInteger, formatMoment, pluralize } from '../lib/format.ts';
import { listMarkers } from '../lib/markers.ts';
import { findLateStart, SPANS_MS } from '../lib/periods.ts';
import { chartRange as range } from '../route.ts';
import type { ClusterProps } from './cluster-page.tsx';
import { CommandRates, RangePicker, TrafficCharts } from './traffic-charts.tsx';

const PERIODS = { '5m': '5 minutes', '1h': 'hour', '24h': '24 hours' };

const SHARD_COLUMNS: Column<ShardView>[] = [
  {
    header: 'Health',
    render: ({ health, reads, writes }) => {
      if (reads !== 'failing' && writes !== 'failing') return <HealthBadge health={health} />;
      const label = reads === 'failing' ? 'Reads fail' : 'Writes fail';
      return <Badge tone="critical">{reads === writes ? 'Unavailable' : label}</Badge>;
    },
  },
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
  MEMORY_COLUMN,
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

export function TrafficView({ cluster }: ClusterProps) {
  const { name } = cluster;
  const shard = useSignal<number | undefined>(undefined);
  const history = usePoll('GET api/clusters/:name/history', {
    name,
    range: range.value,
    shard: shard.value,
  });
  const timeline = usePoll('GET api/events');
  const { shards = [], shardCount = 0, stepMs = 0 } = history.data ?? {};
  const since = getServerTime() - SPANS_MS[range.value];
  const start = history.data && findLateStart(history.data, since);
  const markers = { ...timeline, data: timeline.data && listMarkers(timeline.data, name, since) };
  return (
    <>
      <ClusterStats cluster={cluster} />
      <div class="row">
        <RangePicker />
        {shard.value === undefined ? (
          shards.length < shardCount && (
            <span class="muted">
              The {shards.length} of {shardCount} shards with the most errors or traffic
            </span>
          )
        ) : (
          <button type="button" class="button" onClick={() => (shard.value = undefined)}>
            Show all shards
          </button>
        )}
        <span class="muted">
          {stepMs > 1000 &&
            `Peaks of every ${formatDuration(stepMs)}; throughput and hit rate are averages`}
        </span>
        <span class="row marker-key">
          <MarkerLabel kind="failover" />
          <MarkerLabel kind="switchover" />
          <MarkerLabel kind="scaling" />
          <MarkerLabel kind="incident" />
        </span>
      </div>
      {start !== null && (
        <p class="muted">
          No data before {formatMoment(start, getServerTime())}. Charts start when a cluster is
          created, and again if its proxies and all brokers restart together.
        </p>
      )}
      <TrafficCharts history={history} markers={markers} period={PERIODS[range.value]} />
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
      {({ commands, shards }) => (
        <>
          <Card title="Shards">
            <Table
              label="Shards"
              columns={[shardColumn, ...SHARD_COLUMNS]}
              rows={shards}
              getKey={(row) => row.shard}
              pageSize={16}
            />
          </Card>
          <CommandRates commands={commands} />
        </>
      )}
    </Loaded>
  );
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
export function TotalChart({ cluster, timeline }: { cluster: string; timeline: Timeline | null }) {
  const history = usePoll('GET api/clusters/:name/history', { name: cluster });
  return (
    <Card title="Throughput" hint={`${cluster} · last 5 minutes`}>
      <Loaded from={history}>
        {({ times, stepMs, total }) => (
          <Chart
            label="Throughput"
            times={times}
            stepMs={stepMs}
            markers={timeline ? listMarkers(timeline, cluster, times[0] ?? 0) : []}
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
