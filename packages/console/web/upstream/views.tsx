import { formatBytes, formatDuration } from '@undermoon/runtime';

import type { Series, UpstreamView } from '../../src/api-types.ts';
import { usePoll } from '../api.ts';
import { Badge, Card, PageHeader, Stat } from '../components/basics.tsx';
import { Chart } from '../components/chart.tsx';
import { Loaded, Memory, Notices } from '../components/shared.tsx';
import { createNumberColumn, Table, type Column } from '../components/table.tsx';
import { formatCount, formatInteger, UNKNOWN } from '../lib/format.ts';
import { chartRange } from '../route.ts';
import { HOT_KEY_COLUMNS, SLOW_LOG_COLUMNS, SlowCommandList, Usage } from '../views/keys.tsx';
import { CommandRates, formatRatio, RangePicker } from '../views/traffic-charts.tsx';

const PROXIED = 'Through the proxy';
const AT_SERVERS = 'At the servers, from all their clients';

const CHARTS: (readonly [string, hint: string, label: string, keyof Series, typeof formatCount])[] =
  [
    ['Throughput', PROXIED, 'Commands/s', 'opsPerSecond', formatCount],
    ['Latency', PROXIED, '99th percentile', 'p99Ms', formatDuration],
    ['Errors', PROXIED, 'Errors/s', 'errorsPerSecond', formatCount],
    ['Connections', 'To the proxy', 'Clients', 'connections', formatCount],
    ['Memory', AT_SERVERS, 'Masters', 'memoryBytes', formatBytes],
    ['Hit rate', AT_SERVERS, 'Reads that found their key', 'hitRate', formatRatio],
  ];

const SERVER_COLUMNS: Column<UpstreamView['servers'][number]>[] = [
  { header: 'Master', render: ({ address }) => <span class="address">{address}</span> },
  {
    header: 'State',
    render: ({ isUp }) => <Badge tone={isUp ? 'ok' : 'critical'}>{isUp ? 'Up' : 'Down'}</Badge>,
  },
  { header: 'Version', render: ({ version }) => version ?? UNKNOWN },
  createNumberColumn('Commands/s from the proxy', 'opsPerSecond', formatCount),
  createNumberColumn('Keys', 'keys', formatCount),
  { header: 'Memory', isNumeric: true, render: (server) => <Memory usage={server} /> },
];

export function TrafficView({ url, traffic, clientCount, commands, servers }: UpstreamView) {
  return (
    <>
      <PageHeader title="Traffic">
        <span class="muted grow">
          Through <code>{url}</code>. Commands that clients send directly to Redis are not counted.
        </span>
        <RangePicker />
      </PageHeader>
      <dl class="stats">
        <Stat label="Commands per second" value={formatCount(traffic?.opsPerSecond)}>
          through the proxy
        </Stat>
        <Stat label="Latency, p99" value={formatDuration(traffic?.p99Ms)}>
          median {formatDuration(traffic?.p50Ms)}
        </Stat>
        <Stat label="Errors per second" value={formatCount(traffic?.errorsPerSecond)}>
          from Redis and the proxy
        </Stat>
        <Stat label="Clients" value={formatInteger(clientCount)}>
          connected to the proxy
        </Stat>
      </dl>
      <Card title="Upstream servers">
        <Table label="Masters" columns={SERVER_COLUMNS} rows={servers} pageSize={6} />
      </Card>
      <Charts />
      <CommandRates commands={commands} />
    </>
  );
}

function Charts() {
  const history = usePoll('GET api/upstream/history', { range: chartRange.value });
  return (
    <div class="columns">
      {CHARTS.map(([title, hint, label, field, format]) => (
        <Card key={title} title={title} hint={hint}>
          <Loaded from={history}>
            {({ times, stepMs, total }) => (
              <Chart
                label={title}
                times={times}
                stepMs={stepMs}
                series={[{ label, values: total[field] }]}
                format={format}
                max={field === 'hitRate' ? 1 : undefined}
              />
            )}
          </Loaded>
        </Card>
      ))}
    </div>
  );
}

export function HotKeysView() {
  const keys = usePoll('GET api/upstream/keys');
  const columns = HOT_KEY_COLUMNS.filter(({ header }) => header !== 'Slot' && header !== 'Shard');
  return (
    <>
      <PageHeader title="Hot keys">
        <span class="muted">Estimated from samples of the commands through the proxy.</span>
      </PageHeader>
      <Loaded from={keys}>
        {({ hotKeys, prefixes, users, notices }) => (
          <>
            <Notices messages={notices} tone="info" />
            <Card title="Most accessed" hint="Last 10 seconds">
              <Table label="Hot keys" columns={columns} rows={hotKeys} empty="No hot keys" />
            </Card>
            <div class="columns">
              <Usage title="Usage by prefix" header="Prefix" groups={prefixes} hasMemory={false} />
              <Usage title="Usage by user" header="User" groups={users} hasMemory={false} />
            </div>
          </>
        )}
      </Loaded>
    </>
  );
}

export function SlowLogView() {
  const log = usePoll('GET api/upstream/slowlog');
  const columns = SLOW_LOG_COLUMNS.filter(({ header }) => header !== 'Proxy');
  return (
    <>
      <PageHeader title="Slow log">
        <span class="muted">
          From all clients of the masters that allow <code>SLOWLOG GET</code>, and from the proxy’s
          samples, which include waiting time.
        </span>
      </PageHeader>
      <SlowCommandList log={log} hint="Values are hidden" columns={columns} />
    </>
  );
}
