import { type ExistingData, isOccupied, type NodeAddress } from '@undermoon/cluster-meta';
import { addProxy } from '../core/operations/proxy-ops.ts';
import { listPlacedServers, refuseServers } from '../core/placement/occupied-servers.ts';
import type { StoreCommand, StoreError } from '../core/state/command.ts';
import { findProxyCluster, type StoreState } from '../core/state/model.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import { identifyServers, listDuplicates } from '../surveys/duplicate-servers.ts';
import type { RouteContext } from './route-definition.ts';

type AddProxy = Extract<StoreCommand, { kind: 'add-proxy' }>;

/** A proxy waits 0.4 s for a server in each check. */
const CHECKS_MAX = 5;

/** Refuses a change that gives a proxy a server whose run ID is already registered. `next` is the state after it. */
export async function checkIdentities(
  { runner: { state }, options: { proxyGateway } }: RouteContext,
  next: StoreState,
  address: NodeAddress,
): Promise<StoreError | null> {
  const proxy = next.proxies.get(address);
  const known = state.proxies.get(address)?.nodeAddresses ?? [];
  const added = proxy?.nodeAddresses.filter((server) => !known.includes(server)) ?? [];
  const own = proxy && added.length > 0 ? await identifyServers(proxyGateway, [proxy]) : [];
  if (own.length === 0) return null;
  const others = [...next.proxies.values()].filter((each) => each !== proxy);
  const duplicates = listDuplicates(next, [
    ...own,
    ...(await identifyServers(proxyGateway, others)),
  ]);
  const refusal = refuseServers(
    duplicates.filter(({ server }) => added.includes(server)),
    address,
  );
  return refusal && { ok: false, code: 'IN_USE', message: refusal.message };
}

/**
 * Refuses a registration that adds a server with foreign data. One with the data of a cluster is accepted, because a
 * recovery needs all proxies. So is one that cannot be checked now: its proxy checks again before it erases anything.
 */
export async function checkNewServers(
  { runner: { state }, options }: RouteContext,
  command: AddProxy,
): Promise<StoreError | null> {
  const known = state.proxies.get(command.address)?.nodeAddresses ?? [];
  const added = listAccepted(state, command).filter((server) => !known.includes(server));
  const found = (await inspect(options.proxyGateway, command.address, added)) ?? [];
  const refused = found.filter(({ kind }) => ['foreign', 'duplicate', 'loading'].includes(kind));
  return refuseServers(refused, `${command.address} --redis ${command.nodeAddresses.join()}`);
}

/** Erases the data that keeps a proxy's servers from being used. The consent is not stored, so it covers no later data. */
export async function eraseServers(
  { runner: { state }, options: { proxyGateway } }: RouteContext,
  command: AddProxy,
): Promise<StoreError | null> {
  const { address } = command;
  const servers = listAccepted(state, command);
  for (const { proxyAddress, nodeAddresses } of state.proxies.values()) {
    const shared = proxyAddress !== address && servers.find((each) => nodeAddresses.includes(each));
    if (shared) return cannotErase(shared, `it belongs to proxy ${proxyAddress}`);
  }
  // Use the metadata to find the servers that are in shards, because a proxy that has just restarted does not know them.
  const placed = listPlacedServers(findProxyCluster(state, address));
  const statuses = placed.length === 0 ? [] : await proxyGateway.fetchStatus(address);
  const unused = servers.filter(
    (server) =>
      !placed.includes(server) ||
      statuses?.some(({ node, needsReset }) => node === server && needsReset),
  );
  const found = statuses && (await inspect(proxyGateway, address, unused));
  if (found === null)
    return cannotErase(servers.join(', '), `proxy ${address} is unreachable or runs undermoon 0.6`);
  const unready = found.filter(({ kind }) => kind === 'loading' || kind === 'unknown');
  if (unready.length > 0) return refuseServers(unready, address);
  // Do not erase a former replica, which may be the only copy of its shard. Once it is not, it can be reused without
  // this.
  let error: StoreError | null = null;
  for (const data of found) {
    if (!placed.includes(data.server) && !isOccupied(data, state.clusters)) continue;
    const problem = await proxyGateway.eraseServer(address, data.server);
    // A master can be erased only after its replicas, and two hosts may have each other's.
    if (problem !== null) error ??= cannotErase(data.server, problem);
  }
  return error;
}

/** Asks a proxy for the data of its servers, and again while one of them is silent, as on a busy host. */
async function inspect(
  gateway: ProxyGateway,
  proxy: NodeAddress,
  servers: readonly NodeAddress[],
): Promise<readonly ExistingData[] | null> {
  for (let attempt = 1; ; attempt++) {
    const found = await gateway.fetchExistingData(proxy, servers);
    if (attempt === CHECKS_MAX || !found?.some(({ kind }) => kind === 'unknown')) return found;
  }
}

/** Lists the servers that the registration names and would keep. There are none if it would fail. */
function listAccepted(state: StoreState, command: AddProxy): readonly NodeAddress[] {
  const { state: next, outcome } = addProxy(state, command);
  if (!outcome.ok && outcome.code !== 'ALREADY_EXISTED') return [];
  const stored = next.proxies.get(command.address)?.nodeAddresses ?? [];
  return command.nodeAddresses.filter((server) => stored.includes(server));
}

function cannotErase(servers: string, reason: string): StoreError {
  const message = `cannot erase ${servers}: ${reason}. Remove the cause and try again`;
  return { ok: false, code: 'SERVER_NOT_EMPTY', message };
}
