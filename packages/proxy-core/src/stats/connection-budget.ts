// How many more connections of each kind a proxy may open or accept. The limits apply to all event loops together,
// because their clients can differ in what they need. Loops that decide at the same moment can exceed a limit slightly.
//
// Clients, peers and dedicated connections draw on the same file descriptors, so that none are set aside for a kind
// that a workload does not use. Dedicated connections are refused first, which leaves room for clients that do not
// block.
//
// Peers are connections on which other proxies forward commands.
import {
  ON_DEMAND_CONNECTIONS,
  CONTROL_CONNECTIONS,
  DEDICATED_CONNECTIONS,
  DEDICATED_SHORTFALL,
  INCOMING_CONNECTIONS,
  PEER_CONNECTIONS,
  SENTINEL_CONNECTIONS,
  SERVER_FILES,
  sumOverLoops,
} from './loop-counters.ts';

/** The proxy options that limit connections. */
export interface ConnectionLimits {
  readonly connectionFilesMax: number;
  readonly controlConnectionsMax: number;
  readonly dedicatedConnectionsMax: number;
}

/** The share of the file descriptors that is reserved for health checks, leases and logins on the control port. */
const CONTROL_SHARE = 1 / 16;
/** The share that dedicated connections leave to new clients and peers. */
const INCOMING_SHARE = 1 / 32;
/** The share that clients leave to peers, which need new connections after a failover. */
const PEER_RESERVE_SHARE = 1 / 64;
/** The share of `controlConnectionsMax` for peers, which open any number of connections for blocking commands. */
const PEER_SHARE = 3 / 4;

/**
 * Returns the number of file descriptors left for clients, peers and backend connections that are opened on demand.
 * `counters` are those of any event loop.
 */
export function countFreeFiles(limits: ConnectionLimits, counters: Float64Array): number {
  // Incoming connections include those of the control port, which has its own share, except for peers. `SERVER_FILES`
  // are set aside for additional local servers.
  const used =
    sumOverLoops(counters, INCOMING_CONNECTIONS) -
    sumOverLoops(counters, CONTROL_CONNECTIONS) +
    sumOverLoops(counters, PEER_CONNECTIONS) +
    sumOverLoops(counters, ON_DEMAND_CONNECTIONS) +
    sumOverLoops(counters, DEDICATED_CONNECTIONS) +
    sumOverLoops(counters, SENTINEL_CONNECTIONS) +
    sumOverLoops(counters, SERVER_FILES);
  return Math.ceil((1 - CONTROL_SHARE) * limits.connectionFilesMax) - used;
}

/** Returns how many more clients the file descriptors allow. */
export function countFreeClients(limits: ConnectionLimits, counters: Float64Array): number {
  const reserve = Math.floor(PEER_RESERVE_SHARE * limits.connectionFilesMax);
  return countFreeFiles(limits, counters) - reserve;
}

/** Returns how many more dedicated connections may be opened. */
export function countFreeDedicated(limits: ConnectionLimits, counters: Float64Array): number {
  // The shortfall is the amount by which `maxclients` of the local servers lowers the limit.
  const countMax = limits.dedicatedConnectionsMax - sumOverLoops(counters, DEDICATED_SHORTFALL);
  return Math.min(
    countMax - sumOverLoops(counters, DEDICATED_CONNECTIONS),
    countFreeFiles(limits, counters) - Math.floor(INCOMING_SHARE * limits.connectionFilesMax),
  );
}

/** Returns how many more connections other proxies may use to forward commands. */
export function countFreePeers(limits: ConnectionLimits, counters: Float64Array): number {
  const countMax = Math.floor(PEER_SHARE * limits.controlConnectionsMax);
  return Math.min(
    countMax - sumOverLoops(counters, PEER_CONNECTIONS),
    countFreeFiles(limits, counters),
  );
}

/** Returns the current limit on connections to the control port, other than those of peers. */
export function getControlLimit(limits: ConnectionLimits, counters: Float64Array): number {
  const countMax = limits.controlConnectionsMax - sumOverLoops(counters, PEER_CONNECTIONS);
  return Math.min(countMax, CONTROL_SHARE * limits.connectionFilesMax);
}
