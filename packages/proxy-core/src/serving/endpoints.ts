// An endpoint says how to open a connection to a backend: with which TLS settings, logins and last handshake command
// (`request`). `LoopBackends` picks one of these for each address: a Redis server, or a peer. An address with the tag
// 'replica' stands for the connections that carry replica reads. See `addTag`.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getPeerLogins } from '../auth/proxy-logins.ts';
import type { BackendEndpoint } from '../backend/backend-endpoint.ts';
import type { ProxyOptions } from '../options/options.ts';
import { findServerCredentials } from '../options/upstream-option.ts';
import { REDIRECT_COMMAND } from '../peers/redirect-request.ts';
import { BACKEND_KINDS, type BackendKind } from '../routing/backend-kind.ts';
import type { Network } from './network.ts';
import { getTag, removeTag } from '../routing/address-tag.ts';

interface EndpointParts {
  readonly options: ProxyOptions;
  readonly network: Network;
}

/**
 * Returns the endpoint of a Redis server. A login in the upstream's URL takes precedence over the configured one. The
 * caller supplies `getExpectedRunId`, which detects a restarted server.
 */
export function createServerEndpoint(
  { options, network }: EndpointParts,
  address: NodeAddress,
  kind: BackendKind,
): BackendEndpoint {
  const { upstream } = options;
  const credentials =
    (upstream && findServerCredentials(upstream, removeTag(address))) ??
    network.servers.credentials;
  const logins = credentials === null ? [] : [credentials];
  const isReplica = getTag(address) === 'replica';
  return {
    connector: network.servers,
    logins: () => logins,
    // Set if the password expires, and so has to be renewed on open connections.
    expiringLogin: options.upstreamLogin,
    isExternal: upstream !== null,
    // DNS or a virtual IP can lead a configured address to another server. Sentinel and Redis Cluster (the kind that
    // redirects) announce the new server's address instead.
    canMove: upstream !== null && upstream.kind !== 'sentinel' && !kind.redirects,
    kind: isReplica ? BACKEND_KINDS.readReplica : kind,
    // Without READONLY, a replica in a Redis Cluster redirects reads to its master.
    request: isReplica && kind.redirects ? ['READONLY'] : null,
    getExpectedRunId: null,
  };
}

/** Returns the endpoint of another proxy of the cluster. */
export function createPeerEndpoint({ options, network }: EndpointParts): BackendEndpoint {
  const logins = () => getPeerLogins(options);
  // Ask the peer to reply with redirects. Two proxies that follow them on each other's behalf could deadlock.
  const request = options.activeRedirection ? REDIRECT_COMMAND : null;
  return {
    connector: network.peers,
    logins,
    kind: BACKEND_KINDS.proxy,
    request,
    getExpectedRunId: null,
  };
}

/** Returns the endpoint of a proxy whose replicas serve the reader port, or `null` for any other address. */
export function findReadProxyEndpoint(
  parts: EndpointParts,
  address: NodeAddress,
): BackendEndpoint | null {
  if (parts.options.upstream !== null || getTag(address) !== 'replica') return null;
  return { ...createPeerEndpoint(parts), kind: BACKEND_KINDS.readProxy, request: ['READONLY'] };
}
