import type { StoredCluster } from '@undermoon/broker-api';
import { listPlacedServers } from '../core/placement/occupied-servers.ts';
import { waitsForReplicas } from '../core/placement/proxy-pool.ts';
import type { StoreError, StoreStep } from '../core/state/command.ts';
import type { StoreState } from '../core/state/model.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { checkMigrationSupport } from './migration-support.ts';

const REQUESTS = new Set(['cluster-created', 'config-changed', 'shape-requested', 'nodes-added']);

/** Rejects a step that the cluster's proxies or servers do not support. Returns `null` at once if it needs no check. */
export function checkSupport(
  before: StoreState,
  step: StoreStep,
  gateway: ProxyGateway,
): Promise<StoreError | null> | null {
  const checks = [checkMigrationSupport, checkDurabilitySupport, checkPrefixSupport]
    .map((check) => check(before, step, gateway))
    .filter((check) => check !== null);
  if (checks.length === 0) return null;
  return Promise.all(checks).then((errors) => errors.find((error) => error !== null) ?? null);
}

/** Returns the cluster that a step creates or changes at a user's request. */
function findRequestedCluster({ state, events }: StoreStep): StoredCluster | undefined {
  const event = events.find(({ kind }) => REQUESTS.has(kind));
  return event && 'name' in event ? state.clusters.get(event.name) : undefined;
}

/** Rejects the first prefix rule of a cluster that has a proxy of an earlier release, which would refuse its metadata. */
function checkPrefixSupport(
  before: StoreState,
  step: StoreStep,
  { lacksPrefixes }: ProxyGateway,
): Promise<StoreError | null> | null {
  const cluster = findRequestedCluster(step);
  if (!cluster || !hasPrefixes(cluster) || hasPrefixes(before.clusters.get(cluster.name)))
    return null;
  const proxies = cluster.proxies.filter((proxy) => !step.state.failedProxies.has(proxy));
  return mapInBatches(proxies, lacksPrefixes).then((lacks) => {
    const old = proxies.find((_, index) => lacks[index]);
    if (old === undefined) return null;
    const instead = before.clusters.has(cluster.name)
      ? ''
      : ', or create the cluster with an empty key_prefixes';
    const message = `proxy ${old} runs a release without prefix rules. Upgrade all proxies and coordinators first${instead}`;
    return { ok: false, code: 'VERSIONS_DIFFER', message };
  });
}

function hasPrefixes(cluster: StoredCluster | undefined): boolean {
  return (cluster?.config.keyPrefixes ?? cluster?.config.prefixChange) !== undefined;
}

/**
 * Rejects a request after which writes would wait for replicas on a server that cannot do that. A proxy or server that
 * does not reply is no reason to reject it, because a cluster may be created before its hosts have started.
 * @returns `null` at once if the step adds no such wait.
 */
function checkDurabilitySupport(
  before: StoreState,
  step: StoreStep,
  { checkAcks }: ProxyGateway,
): Promise<StoreError | null> | null {
  const cluster = findRequestedCluster(step);
  if (cluster === undefined) return null;
  const added = new Set(listWaitingServers(cluster));
  for (const server of listWaitingServers(before.clusters.get(cluster.name))) added.delete(server);
  if (added.size === 0) return null;
  const { state } = step;
  const hosts = [...state.proxies.values()].flatMap(({ proxyAddress: proxy, nodeAddresses }) => {
    const servers = nodeAddresses.filter((server) => added.has(server));
    return servers.length === 0 || state.failedProxies.has(proxy) ? [] : { proxy, servers };
  });
  return mapInBatches(hosts, ({ proxy, servers }) => checkAcks(proxy, servers)).then((reasons) => {
    const reason = reasons.find((each) => each !== null);
    if (reason === undefined) return null;
    const message = `cluster ${cluster.name} cannot have the durability ${cluster.config.durability}: ${reason}. Upgrade or reconfigure it, or set the option "durability" to "async"`;
    return { ok: false, code: 'DURABILITY_UNSUPPORTED', message, field: 'durability' };
  });
}

/** Lists the servers that wait for replicas whenever they are masters. */
function listWaitingServers(cluster: StoredCluster | undefined): string[] {
  return cluster && waitsForReplicas(cluster) ? listPlacedServers(cluster) : [];
}
