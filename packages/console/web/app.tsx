import { useLayoutEffect, useRef } from 'preact/hooks';

import type { Overview, Session } from '../src/api-types.ts';
import { ActionDialog } from './actions/action-dialog.tsx';
import { OperationToasts } from './actions/operations.tsx';
import { getServerTime, loginPrompt, type Polled, SessionContext, usePoll } from './api.ts';
import { Badge, Notice } from './components/basics.tsx';
import { Connecting, Header } from './components/shell.tsx';
import { Loaded } from './components/shared.tsx';
import { formatTimeOfDay, pluralize } from './lib/format.ts';
import { linkTo, route } from './route.ts';
import { BackupView } from './views/backup.tsx';
import { ClusterPage } from './views/cluster-page.tsx';
import { ConnectView } from './views/connect.tsx';
import { KeysView, SlowLogView } from './views/keys.tsx';
import { LoginView } from './views/login.tsx';
import { MigrationsView } from './views/migrations.tsx';
import { getTone, OverviewView } from './views/overview.tsx';
import { SettingsView } from './views/settings.tsx';
import { TimelineView } from './views/timeline.tsx';
import { TopologyView } from './views/topology.tsx';
import { TrafficView } from './views/traffic.tsx';

/** Three times as long as a poll can take: 3 s if a proxy does not reply, and 10 s for 1,000 proxies. */
const STALE_AFTER_MS = { base: 10_000, perProxy: 20 };

const TITLES = {
  overview: 'Overview',
  connect: 'Connect',
  topology: 'Topology',
  traffic: 'Traffic',
  keys: 'Keys',
  slowlog: 'Slow log',
  migrations: 'Migrations',
  backup: 'Backup',
  settings: 'Settings',
  timeline: 'Timeline',
};
const CLUSTER_VIEWS = {
  connect: ConnectView,
  traffic: TrafficView,
  keys: KeysView,
  slowlog: SlowLogView,
  migrations: MigrationsView,
  backup: BackupView,
  settings: SettingsView,
};

type ViewName = keyof typeof TITLES;

function isViewName(name: string | undefined): name is ViewName {
  return name !== undefined && Object.hasOwn(TITLES, name);
}

export function App() {
  return loginPrompt.value === null ? (
    <Connect />
  ) : (
    <LoginView
      error={loginPrompt.value}
      hint="Use one of the broker’s tokens. Its role decides what you can see and do."
    />
  );
}

function Connect() {
  const { data: session, error } = usePoll('GET api/session');
  if (session !== null) return <Shell session={session} />;
  return <Connecting error={error} />;
}

function Shell({ session }: { session: Session }) {
  const overview = usePoll('GET api/overview');
  const main = useRef<HTMLElement>(null);
  const view = isViewName(route.value.view) ? route.value.view : 'overview';
  const staleness = describeStaleness(overview);
  const isStale = staleness !== null;
  useLeaveDeletedCluster(view, overview.data);

  return (
    <SessionContext.Provider value={session}>
      <Header
        titles={TITLES}
        user={session}
        isAuthenticated={session.isAuthenticated}
        view={view}
        onSkip={() => main.current?.focus()}
      >
        {isStale ? <Badge tone="neutral">Not live</Badge> : <Status overview={overview.data} />}
      </Header>
      <main ref={main} tabIndex={-1} class={isStale ? 'page stale' : 'page'}>
        {isStale && <Notice tone="critical">{staleness}</Notice>}
        <Loaded from={overview}>
          {(data) => <View view={view} overview={data} isStale={isStale} />}
        </Loaded>
        <OperationToasts overview={overview.data} />
      </main>
      <ActionDialog />
    </SessionContext.Provider>
  );
}

/** Drops a cluster from the URL when it is deleted. A link to one that never existed still says so. */
function useLeaveDeletedCluster(view: ViewName, overview: Overview | null): void {
  const known = useRef(new Set<string>());
  const { cluster } = route.value;
  useLayoutEffect(() => {
    const names = overview?.clusters.map(({ name }) => name) ?? [];
    if (cluster !== undefined && known.current.has(cluster) && !names.includes(cluster))
      location.replace(linkTo(view));
    known.current = new Set(names);
  }, [overview]);
}

function describeStaleness({ data, error, isLate }: Polled<Overview>): string | null {
  if (data === null) return null;
  const shown = `This data is from ${formatTimeOfDay(data.time)}.`;
  const impact = 'The state of the clusters is unknown; "undermoon status" can ask the proxies.';
  if (error !== null) return `Disconnected. ${error} ${impact} ${shown} Reconnecting…`;
  if (isLate) return `The broker is not responding. ${shown}`;
  const ageMsMax = STALE_AFTER_MS.base + STALE_AFTER_MS.perProxy * data.proxies.total;
  const isOld = getServerTime() - data.time > ageMsMax;
  return isOld ? `The broker has not collected new data. ${shown}` : null;
}

function View({ view, ...props }: { view: ViewName; overview: Overview; isStale: boolean }) {
  if (view === 'overview') return <OverviewView {...props} />;
  if (view === 'topology') return <TopologyView {...props} />;
  if (view === 'timeline') return <TimelineView />;
  return <ClusterPage view={view} title={TITLES[view]} content={CLUSTER_VIEWS[view]} {...props} />;
}

function Status({ overview }: { overview: Overview | null }) {
  if (overview === null) return null;
  const problems = pluralize(overview.problemCount, 'problem');
  const labels = { ok: 'Healthy', neutral: 'No clusters', warning: problems, critical: problems };
  const tone = getTone(overview);
  return (
    <a href={linkTo('overview')}>
      <Badge tone={tone}>{labels[tone]}</Badge>
    </a>
  );
}
