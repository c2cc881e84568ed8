// Recognizes the cluster's own commands and connections, so that they are not reported as the traffic of clients.

/** What the cluster sends to manage servers and connections. A proxy times these itself if a client sends them. */
const HOUSEKEEPING =
  /^(?:acl|auth|client|cluster|command|config|dbsize|function|hello|info|latency|monitor|multi|ping|psync|quit|replconf|replicaof|role|script|select|slaveof|slowlog|time|wait)$/i;

/** The client name of the connections that measure keys. */
export const MEASURE_CLIENT_NAME = 'um-measure';

/** Checks whether a command, given by its name, is the cluster's own if it does not come directly from a client. */
export function isHousekeeping(name: string): boolean {
  return HOUSEKEEPING.test(name);
}

/** Checks whether a connection to a Redis server, given by its client name, migrates or measures keys. */
export function isHousekeeper(clientName: string): boolean {
  return clientName === MEASURE_CLIENT_NAME || /^um-(?:copy|read)-/.test(clientName);
}
