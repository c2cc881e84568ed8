import { formatBytes, formatDuration, nameSome } from '@undermoon/runtime';
import type { ClusterSummary, Health, Overview, ProblemView } from '../../src/api-types.ts';
import { ActionButton, ClusterActions, CreateButton } from '../actions/action-button.tsx';
import { getServerTime, usePoll } from '../api.ts';
import { Badge, Card, Stat } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import {
  HealthBadge,
  Loaded,
  Message,
  Progress,
  Notices,
  TimeLeft,
  MEMORY_COLUMN,
} from '../components/shared.tsx';
import { createNumberColumn, Table, usePage, type Column } from '../components/table.tsx';
import {
  capitalize,
  formatCount,
  formatInteger,
  formatTimeOfDay,
  pluralize,
} from '../lib/format.ts';
import { SPANS_MS } from '../lib/periods.ts';
import { toSparklinePath } from '../lib/scales.ts';
import { linkTo } from '../route.ts';
import { chooseCluster, ClusterSelect, NoCluster } from './cluster-page.tsx';
import { EntryList, listEntries } from './timeline.tsx';
import { TotalChart } from './traffic.tsx';

const CLUSTER_COLUMNS: Column<ClusterSummary>[] = [
  {
    header: 'Cluster',
    render: ({ name }) => (
      <a class="link strong" href={linkTo('traffic', name)}>
        {name}
      </a>
    ),
  },
  { header: 'Health', render: ({ health }) => <HealthBadge health={health} /> },
  { header: 'Shards', isNumeric: true, render: ({ shardCount }) => formatInteger(shardCount) },
  { header: 'Replicas', isNumeric: true, render: ({ replicas }) => formatInteger(replicas) },
  {
    header: 'Commands/s',
    isNumeric: true,
    sortBy: ({ opsPerSecond }) => opsPerSecond,
    render: ({ sparkline, opsPerSecond }) => (
      <span class="bar-row">
        <svg class="sparkline" viewBox="0 0 100 20" aria-hidden="true">
          <path d={toSparklinePath(sparkline)} />
        </svg>
        <span class="bar-label">{formatCount(opsPerSecond)}</span>
      </span>
    ),
  },
  createNumberColumn('p99', 'p99Ms', formatDuration),
  createNumberColumn('Keys', 'keys', formatCount),
  MEMORY_COLUMN,
  {
    header: 'Actions',
    isAction: true,
    render: (cluster) => (
      <ClusterActions cluster={cluster} look="quiet">
        <ActionButton look="quiet" action={{ kind: 'delete', cluster: cluster.name }} />
      </ClusterActions>
    ),
  },
];

export function OverviewView({ overview, isStale }: { overview: Overview; isStale: boolean }) {
  const { clusters } = overview;
  const timeline = usePoll('GET api/events', { limit: 5 });
  const entries = timeline.data ? listEntries(timeline.data) : [];
  const pinned = entries.filter(
    ({ incident, time }) =>
      incident?.isPinned &&
      (incident.state !== 'resolved' ||
        (incident.endedAt ?? time) > getServerTime() - SPANS_MS['24h']),
  );
  const unhealthy = clusters.find(({ health }) => health !== 'ok');
  const troubled = unhealthy?.name ?? pinned.flatMap(({ incident }) => incident?.clusters ?? [])[0];
  const cluster = chooseCluster(overview, troubled) ?? clusters[0];
  const recent = entries.filter((entry) => !pinned.includes(entry)).slice(0, 5);
  return (
    <>
      <Headline
        overview={overview}
        isStale={isStale}
        hasIncident={entries.some(({ incident }) => incident?.state === 'ongoing')}
      />
      <Notices messages={overview.notices} />
      {overview.problems.length > 0 && <Problems overview={overview} />}
      {cluster && (
        <Card title="Clusters" aside={<CreateButton look="small" />}>
          <Table
            label="Clusters"
            columns={CLUSTER_COLUMNS}
            rows={clusters}
            pageSize={5}
            getKey={({ name }) => name}
          />
        </Card>
      )}
      {pinned.length > 0 && (
        <Card title="Incidents" hint="Unresolved, or in the last 24 hours">
          <EntryList entries={pinned} />
        </Card>
      )}
      {clusters.map((each) => (
        <Migration key={each.name} {...each} />
      ))}
      <Notices tone="info" messages={clusters.flatMap(describeChange)} />
      {cluster ? <Totals overview={overview} /> : <NoCluster />}
      {cluster && !isStale && overview.margin && <Margin {...overview.margin} />}
      {cluster && clusters.length > 1 && (
        <div class="row">
          <h2>Cluster</h2>
          <ClusterSelect view="overview" overview={overview} cluster={cluster} />
          <HealthBadge health={cluster.health} />
        </div>
      )}
      <div class="columns wide-first">
        {cluster && <TotalChart cluster={cluster.name} timeline={timeline.data} />}
        <Card
          title="Recent events"
          hint={clusters.length > 1 ? 'All clusters' : ''}
          aside={
            <a class="link" href={linkTo('timeline')}>
              All events
            </a>
          }
        >
          <Loaded from={timeline}>{() => <EntryList entries={recent} isBrief />}</Loaded>
        </Card>
      </div>
    </>
  );
}

function Migration({ name, migration }: ClusterSummary) {
  if (migration === null) return null;
  return (
    <div class="card migrating">
      <a class="link strong" href={linkTo('migrations', name)}>
        {name} is migrating slots
      </a>
      <Progress label={`Migration of ${name}`} done={migration.done} />
      <span class="muted">
        <TimeLeft migration={migration} />
      </span>
    </div>
  );
}

function describeChange({ name, plannedShardCount, replicas }: ClusterSummary): string[] {
  if (plannedShardCount === null) return [];
  const shape = `${pluralize(plannedShardCount, 'shard')} and ${pluralize(replicas, 'replica')} per shard`;
  return [`Cluster ${name} is changing to ${shape}.`];
}

/** A broker without clusters may have lost its metadata, so it never looks healthy. */
export function getTone({ health, clusters }: Overview): Health | 'neutral' {
  return health === 'ok' && clusters.length === 0 ? 'neutral' : health;
}

function Headline(props: { overview: Overview; isStale: boolean; hasIncident: boolean }) {
  const { overview, isStale, hasIncident } = props;
  const { problemCount, clusters, proxies, hostCount, time } = overview;
  const tone = isStale ? 'neutral' : getTone(overview);
  const problems = `${pluralize(problemCount, 'problem')} ${problemCount === 1 ? 'needs' : 'need'}`;
  const outages = clusters
    .flatMap(({ name, outage }) => (outage === null ? [] : `Cluster ${name}: ${outage}`))
    .slice(0, 2);
  const titles = {
    neutral: isStale ? 'Status unknown' : 'Nothing to monitor',
    // An incident ends some seconds after its last problem.
    ok: hasIncident ? 'Recovering from an incident' : 'Everything is all right',
    warning: `${problems} attention`,
    critical: outages.length > 0 ? outages.join('. ') : `${problems} attention now`,
  };
  return (
    <div class={`headline ${tone}`}>
      <Icon name={tone} />
      <div>
        <h1>{titles[tone]}</h1>
        <p class="muted">
          {pluralize(clusters.length, 'cluster')} · {pluralize(proxies.total, 'proxy', 'proxies')}{' '}
          on {pluralize(hostCount, 'host')} · updated {formatTimeOfDay(time)}
        </p>
      </div>
      {proxies.total > 0 && <Fleet {...proxies} />}
    </div>
  );
}

/** One square per proxy, which shows from across a room how much is affected. */
function Fleet({ total, healthy, spare, critical }: Overview['proxies']) {
  const counts = { critical, warning: total - healthy - critical, ok: healthy - spare, spare };
  const sizeRem = Math.min(1.75, Math.sqrt(110 / total));
  return (
    <a
      class="fleet"
      href={linkTo('topology')}
      title="One square per proxy. Spares are hollow."
      aria-label="Proxies"
      style={{ fontSize: `${sizeRem}rem` }}
    >
      {Object.entries(counts).map(([state, length]) =>
        Array.from({ length }, () => <span class={state} />),
      )}
    </a>
  );
}

function Problems({ overview: { problems, problemCount } }: { overview: Overview }) {
  const { visible, pager } = usePage('Problems', problems, 5);
  const hint = problemCount > problems.length ? `The ${problems.length} most severe` : '';
  return (
    <Card title={problemCount > 0 ? 'Problems' : 'Notes'} hint={hint}>
      <ul>
        {visible.map((problem) => (
          <Problem key={`${problem.code} ${problem.subject}`} problem={problem} />
        ))}
      </ul>
      {pager}
    </Card>
  );
}

function Problem({ problem }: { problem: ProblemView }) {
  const { severity, cluster, hosts = [], message, remediation, fix, action } = problem;
  return (
    <li class="problem">
      <Badge tone={severity}>{capitalize(severity)}</Badge>
      <div>
        <p class="strong">
          <Message text={message} />
        </p>
        <dl class="facts muted">
          {hosts.length > 0 && (
            <>
              <dt>{hosts.length > 1 ? 'Hosts' : 'Host'}</dt>
              <dd>{nameSome(hosts)}</dd>
            </>
          )}
          {remediation !== null && (
            <>
              <dt>Now</dt>
              <dd>
                <Message text={remediation} />
              </dd>
            </>
          )}
          <dt>Fix</dt>
          <dd>
            <Message text={fix} isFix />
          </dd>
        </dl>
      </div>
      <div class="row">
        {cluster !== null && <span class="tag">{cluster}</span>}
        {action && <ActionButton action={action} look="small" />}
      </div>
    </li>
  );
}

function Margin({ summary, components }: NonNullable<Overview['margin']>) {
  const badges = components
    .filter(({ kind, total }) => kind !== 'replica' || total > 0)
    .map(({ kind, up, total, isRedundant }) => (
      <Badge key={kind} tone={up < total ? 'warning' : isRedundant ? 'ok' : 'neutral'}>
        {kind === 'etcd' ? kind : `${capitalize(kind)}s`} {up}/{total}
      </Badge>
    ));
  return (
    <Card title="Failure margin" aside={badges}>
      <ul class="margin">
        {summary.split('. ').map((sentence) => (
          <li key={sentence}>{capitalize(sentence)}.</li>
        ))}
      </ul>
    </Card>
  );
}

function Totals({ overview: { clusters, proxies } }: { overview: Overview }) {
  const list = (field: 'opsPerSecond' | 'errorsPerSecond' | 'p99Ms' | 'memoryBytes' | 'keys') =>
    clusters.flatMap((cluster) => cluster[field] ?? []);
  const sum = (values: number[]) => (values.length > 0 ? values.reduce((a, b) => a + b) : null);
  // A partial total would look like data loss.
  const sumIfKnown = (values: number[]) => (values.length === clusters.length ? sum(values) : null);
  const latencies = list('p99Ms');
  return (
    <dl class="stats">
      <Stat label="Commands per second" value={formatCount(sum(list('opsPerSecond')))}>
        {formatCount(sum(list('errorsPerSecond')))} errors per second
      </Stat>
      <Stat
        label="Latency"
        value={formatDuration(latencies.length > 0 ? Math.max(...latencies) : null)}
      >
        {clusters.length > 1 ? 'p99 of the slowest cluster' : '99th percentile'}
      </Stat>
      <Stat label="Memory" value={formatBytes(sumIfKnown(list('memoryBytes')))}>
        {formatCount(sumIfKnown(list('keys')))} keys
      </Stat>
      <Stat
        label="Healthy proxies"
        value={`${formatInteger(proxies.healthy)} / ${formatInteger(proxies.total)}`}
      >
        {formatInteger(proxies.spare)} spare · {formatInteger(proxies.failed)} failed
      </Stat>
    </dl>
  );
}
