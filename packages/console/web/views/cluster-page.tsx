import type { ComponentType } from 'preact';

import type { ClusterSummary, Overview } from '../../src/api-types.ts';
import { ClusterActions, CreateButton } from '../actions/action-button.tsx';
import { Empty, PageHeader } from '../components/basics.tsx';
import { HealthBadge } from '../components/shared.tsx';
import { linkTo, route } from '../route.ts';

export interface ClusterProps {
  cluster: ClusterSummary;
  overview: Overview;
}

let lastShown: string | undefined;

/**
 * Returns the cluster in the URL. If that names none, it returns `preferred`, or else the least healthy one.
 * @param preferred Default: the last result, so that a view does not switch clusters while someone is changing one.
 */
export function chooseCluster({ clusters }: Overview, preferred = lastShown) {
  const cluster = clusters.find(({ name }) => name === (route.value.cluster ?? preferred));
  if (route.value.cluster !== undefined) return cluster;
  lastShown = (cluster ?? clusters[0])?.name;
  return cluster ?? clusters[0];
}

/** The frame of every view of one cluster: the choice of the cluster, and its actions. */
export function ClusterPage(props: {
  view: string;
  title: string;
  content: ComponentType<ClusterProps>;
  overview: Overview;
}) {
  const { view, title, content: Content, overview } = props;
  const cluster = chooseCluster(overview);
  return (
    <>
      <PageHeader title={title}>
        {overview.clusters.length > 0 && (
          <ClusterSelect view={view} overview={overview} cluster={cluster} />
        )}
        {cluster && <HealthBadge health={cluster.health} />}
        <span class="grow" />
        {cluster && <ClusterActions cluster={cluster} />}
      </PageHeader>
      {cluster ? (
        <Content key={cluster.name} cluster={cluster} overview={overview} />
      ) : (
        <NoCluster name={route.value.cluster} />
      )}
    </>
  );
}

export function ClusterSelect(props: {
  view: string;
  overview: Overview;
  cluster: ClusterSummary | undefined;
}) {
  const { view, overview, cluster } = props;
  return (
    <select
      aria-label="Cluster"
      value={cluster?.name ?? ''}
      onChange={({ currentTarget }) => (location.hash = linkTo(view, currentTarget.value))}
    >
      {!cluster && <option value="">Choose a cluster</option>}
      {overview.clusters.map(({ name }) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}

export function NoCluster({ name }: { name?: string | undefined }) {
  return (
    <div class="card">
      <Empty icon="server" title={name ? `There is no cluster named ${name}` : 'No clusters yet'}>
        A cluster is created from spare proxies.
        <CreateButton look="primary" />
      </Empty>
    </div>
  );
}
