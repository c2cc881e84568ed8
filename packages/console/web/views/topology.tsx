import { useMemo } from 'preact/hooks';
import { groupBy } from '@undermoon/runtime';

import type { Overview, ProxyView, ServerView } from '../../src/api-types.ts';
import { ActionButton } from '../actions/action-button.tsx';
import { usePoll } from '../api.ts';
import { Badge, Command, Empty, PageHeader } from '../components/basics.tsx';
import { useFilter } from '../components/filter.tsx';
import { Icon } from '../components/icon.tsx';
import { HealthBadge, Loaded, Memory, ServerState } from '../components/shared.tsx';
import { usePage } from '../components/table.tsx';
import { capitalize, formatInteger, pluralize } from '../lib/format.ts';

const FILTERS = {
  Problems: ({ health }: ProxyView) => health !== 'ok',
  Spares: ({ isSpare }: ProxyView) => isSpare,
};
const UNUSED_LISTED_MAX = 2;
const { compare } = new Intl.Collator('en', { numeric: true });

export function TopologyView({ overview }: { overview: Overview }) {
  const topology = usePoll('GET api/topology');
  const proxies = useMemo(() => {
    // The clusters come in the order of the overview, followed by the proxies that are in none.
    const names = [...overview.clusters.map(({ name }) => name), null];
    const rank = ({ cluster }: ProxyView) => (names.length > 2 ? names.indexOf(cluster) : 0);
    return topology.data?.proxies.toSorted(
      (a, b) => rank(a) - rank(b) || compare(a.zone ?? '', b.zone ?? '') || compare(a.host, b.host),
    );
  }, [topology.data, overview.clusters]);
  const { matching, controls } = useFilter('Filter proxies', proxies, FILTERS, listFields);
  return (
    <>
      <PageHeader title="Topology">{controls}</PageHeader>
      {overview.proxies.total === 0 ? (
        <Empty icon="server" title="No proxies are registered">
          <Command text="undermoon proxy add HOST:PORT" />
        </Empty>
      ) : (
        <Loaded from={topology}>
          {(data) => <Sections proxies={data.proxies} matching={matching} overview={overview} />}
        </Loaded>
      )}
    </>
  );
}

function listFields({ address, host, zone, cluster, status, servers }: ProxyView) {
  return [address, host, zone, cluster, status, ...servers.map((server) => server.address)];
}

/** One section per zone. If there are several clusters, each has its own. */
function Sections(
  props: Record<'proxies' | 'matching', readonly ProxyView[]> & { overview: Overview },
) {
  const { proxies, matching, overview } = props;
  const { visible, pager } = usePage('Topology', matching, 36);
  if (visible.length === 0) return <Empty icon="server" title="No matching proxies" />;
  const isByCluster = overview.clusters.length > 1;
  const isByZone = proxies.some(({ zone }) => zone !== null);
  const toTitle = ({ cluster, zone }: ProxyView) =>
    [
      isByCluster && (cluster === null ? 'In no cluster' : `Cluster ${cluster}`),
      isByZone && (zone === null ? 'No zone' : `Zone ${zone}`),
    ]
      .filter(Boolean)
      .join(' · ') || 'All hosts';
  const sections = [...groupBy(visible, toTitle)].map(([title, shown]) => {
    const all = proxies.filter((proxy) => toTitle(proxy) === title);
    const cluster = overview.clusters.find(({ name }) => isByCluster && name === shown[0].cluster);
    const hostCount = new Set(all.map(({ host }) => host)).size;
    return (
      <section key={title} class="hosts">
        <header class="row">
          <h2>{title}</h2>
          {cluster && <HealthBadge health={cluster.health} />}
          <span class="muted">
            {pluralize(hostCount, 'host')} · {pluralize(all.length, 'proxy', 'proxies')}
            {!cluster && ` · ${formatInteger(all.filter(({ isSpare }) => isSpare).length)} spare`}
          </span>
        </header>
        <div class="tiles">
          {[...groupBy(shown, ({ host }) => host)].map(([host, ofHost]) => (
            <Host key={host} host={host} proxies={ofHost} />
          ))}
        </div>
      </section>
    );
  });
  return (
    <>
      {sections}
      {pager}
    </>
  );
}

function Host({ host, proxies }: { host: string; proxies: readonly ProxyView[] }) {
  return (
    <div class={proxies.length > 1 ? 'host wide' : 'host'}>
      <h3 class="row muted">
        <Icon name="server" />
        {host}
      </h3>
      <div class="tiles">
        {proxies.map((proxy) => (
          <ProxyTile key={proxy.address} proxy={proxy} />
        ))}
      </div>
    </div>
  );
}

function ProxyTile({ proxy }: { proxy: ProxyView }) {
  const { address, cluster, health, status, isSpare, isDrained, isFailed, servers } = proxy;
  const isServing = cluster !== null && !isFailed;
  // Many unused servers would hide the others.
  const unused = servers.filter(({ shard, state }) => shard === null && state === 'ok');
  const folded = unused.length > UNUSED_LISTED_MAX ? unused : [];
  const spareLabel = proxy.assignedTo === null ? 'Spare' : `Spare of ${proxy.assignedTo}`;
  const idleLabel = isServing || isSpare ? 'Free' : 'Idle';
  return (
    <article
      class={`proxy ${health} ${cluster === null ? 'unused' : ''}`}
      aria-label={`Proxy ${address}`}
    >
      <header class="row">
        <h4 class="grow">{address}</h4>
        <Badge tone={health === 'ok' && isDrained ? 'neutral' : health}>
          {status === 'ok' ? 'Healthy' : capitalize(status)}
        </Badge>
      </header>
      <ul>
        {servers
          .filter((server) => !folded.includes(server))
          .map((server) => (
            <Server key={server.address} server={server} idleLabel={idleLabel} />
          ))}
        {folded.length > 0 && (
          <li class="server" title={folded.map((server) => server.address).join(' ')}>
            <span class="role">{idleLabel}</span>
            <span>{pluralize(folded.length, 'server')}</span>
          </li>
        )}
      </ul>
      <footer class="row">
        <span class="tag">{cluster ?? (isSpare ? spareLabel : 'Not in use')}</span>
        <span class="actions grow">
          {(isDrained || !isFailed) && (
            <ActionButton
              look="quiet"
              action={{ kind: isDrained ? 'undrain' : 'drain', proxy: address }}
            />
          )}
          {isServing && <ActionButton look="quiet" action={{ kind: 'failover', proxy: address }} />}
        </span>
      </footer>
    </article>
  );
}

function Server({ server, idleLabel }: { server: ServerView; idleLabel: string }) {
  const { address, role, shard } = server;
  return (
    <li class="server">
      <span class={`role ${shard === null ? '' : role}`}>
        {shard === null ? idleLabel : capitalize(role)}
      </span>
      <span>{shard !== null && `Shard ${shard}`}</span>
      <Memory usage={server} />
      <span class="address muted">{address}</span>
      <ServerState server={server} />
    </li>
  );
}
