import { getAddressHost, type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { normalizeRanges, type SlotRange, type SlotRanges } from '@undermoon/slots';

/** A node of a Redis Cluster, as one node sees it. */
export interface ClusterNode {
  readonly id: string;
  /** The address that the cluster announces to clients. */
  readonly address: NodeAddress;
  /** True for the node whose view this is. */
  readonly isSelf: boolean;
  readonly isMaster: boolean;
  /** The ID of a replica's master. */
  readonly masterId?: string | undefined;
  /** True if the node is flagged as failed, or suspected to be. */
  readonly isFailing: boolean;
  /** The config epoch. Of two masters that claim a slot, the one with the higher epoch wins. */
  readonly epoch: number;
  readonly slots: SlotRanges;
}

/** The nodes that one node knows. */
export type UpstreamCluster = readonly ClusterNode[];

/** A node's endpoint in CLUSTER SLOTS. An empty host means the host of the node that was queried. */
interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** Matches `ip:port@busport,hostname` in CLUSTER NODES, and captures all but the bus port. */
const NODE_ADDRESS = /^([^,@]*):(\d+)(?:@\d+)?(?:,([^,]*))?/;
const SLOT_RANGE = /^(\d+)(?:-(\d+))?$/;
/** The host in CLUSTER SLOTS of a node that should announce a hostname but has none. */
const NO_HOSTNAME = '?';

/**
 * Combines a node's replies to CLUSTER NODES and CLUSTER SLOTS. Only the first has the epochs and the masters without
 * slots. Only the second honors `cluster-preferred-endpoint-type`, as redirects do.
 * @param queried The address at which that node was reached.
 */
export function parseClusterView(
  nodes: string,
  slots: RespValue,
  queried: NodeAddress,
): UpstreamCluster {
  const endpoints = parseEndpoints(slots);
  const lines = nodes.split('\n').flatMap((line) => parseNodeLine(line) ?? []);
  // Nodes that CLUSTER SLOTS does not list are addressed in the same way as the others.
  const usesHostnames = lines.some(
    ({ id, hostname }) => hostname !== '' && endpoints.get(id)?.host === hostname,
  );
  // With the endpoint type `unknown-endpoint`, all hosts are empty although the IP addresses are known.
  const usesNoHosts =
    lines.some(({ id, ip }) => ip !== '' && endpoints.get(id)?.host === '') &&
    [...endpoints.values()].every(({ host }) => host === '');
  return lines.flatMap(({ ip, hostname, port, ...node }) => {
    const listed = endpoints.get(node.id);
    const unlisted = usesNoHosts ? '' : usesHostnames && hostname !== '' ? hostname : ip;
    const announced = listed === undefined || listed.host === NO_HOSTNAME ? unlisted : listed.host;
    const host = announced === '' ? getAddressHost(queried) : announced;
    const text = `${host.includes(':') ? `[${host}]` : host}:${listed?.port ?? port}`;
    const address = parseNodeAddress(text);
    return address === null ? [] : [{ ...node, address }];
  });
}

/** Returns `null` for a node that has no address or has not joined yet. */
function parseNodeLine(line: string) {
  // The skipped fields are ping-sent, pong-recv and link-state.
  const [id = '', address = '', flagList = '', masterId, , , epoch, , ...rest] = line
    .trim()
    .split(' ');
  const [, ip = '', port, hostname = ''] = NODE_ADDRESS.exec(address) ?? [];
  const flags = new Set(flagList.split(','));
  if (port === undefined || flags.has('handshake') || flags.has('noaddr')) return null;
  // Slots in migration are listed a second time, in brackets.
  const ranges = rest.flatMap((field): SlotRange[] => {
    const [, start, end = start] = SLOT_RANGE.exec(field) ?? [];
    return start === undefined ? [] : [[Number(start), Number(end)]];
  });
  const isMaster = flags.has('master');
  return {
    id,
    ip,
    hostname,
    port: Number(port),
    isSelf: flags.has('myself'),
    isMaster,
    masterId: isMaster ? undefined : masterId,
    isFailing: flags.has('fail') || flags.has('fail?'),
    epoch: Number(epoch) || 0,
    slots: (isMaster ? normalizeRanges(ranges) : null) ?? [],
  };
}

/** Returns the endpoints in a reply to CLUSTER SLOTS by node ID. Each range is `[first, last, ...nodes]`. */
function parseEndpoints(slots: RespValue): ReadonlyMap<string, Endpoint> {
  const endpoints = new Map<string, Endpoint>();
  for (const node of getReplyItems(slots).flatMap((range) => getReplyItems(range).slice(2))) {
    const [host, port, id] = getReplyItems(node);
    if (host === undefined || port?.type !== 'integer' || id === undefined) continue;
    endpoints.set(getReplyText(id) ?? '', {
      host: getReplyText(host) ?? '',
      port: Number(port.value),
    });
  }
  return endpoints;
}
