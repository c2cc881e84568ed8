// INFO replication and ROLE for clients that see one server. Clients act on them: Redisson confirms a lock with WAIT
// for `connected_slaves` replicas, and Lettuce reads from the listed addresses. So these are always addresses of this
// proxy, which has all keys, and never those of one shard's servers.
//
// The reader port (`session.isReader`) presents itself as a replica of the standalone port.
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { formatRanges, hasSlot, parseRanges } from '@undermoon/slots';
import type { LocalClient, ProxyContext } from '../../request/context.ts';
import { findLocalRanges } from '../../routing/departures.ts';
import { getPortAddress } from '../../routing/port-addresses.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import { FRESHNESS, SHARD_FIELD } from '../../stats/info.ts';
import type { Fields } from '../../stats/proxy-stats.ts';

const SECTION = 'Replication.';
const SHARD_PREFIX = SECTION + SHARD_FIELD;
/** Slot transfers and archivers report port 0. Like replicas that are still syncing, they never count for WAIT. */
const ONLINE_REPLICA = /^slave\d+:.*,port=[1-9]\d*,(?:state=online,)?offset=(\d+),lag=(\d+)/gm;

/** The results of `withClientReplication`, by the merged fields of a port and by the kind of client. */
const CLIENT_VIEWS = new WeakMap<Fields, Map<string, Fields>>();

/** The replication offset of a master and its replicas, the most advanced first. `lag` is in seconds. */
interface Replication {
  readonly offset: number;
  readonly replicas: readonly { readonly offset: number; readonly lag: number }[];
}

/**
 * Adds the field `shard_FIRSTSLOT:slots;offset[;replicaOffset,lag]…` to the INFO reply of a local master. Its name is
 * unique, so that it survives merging and can be passed on to other proxies.
 */
export function addShardField(table: RoutingTable, server: NodeAddress, info: string): string {
  const [line, offset] = /^master_repl_offset:(\d+)/m.exec(info) ?? [];
  const slots = findLocalRanges(table, [server]);
  if (line === undefined || slots[0] === undefined) return info;
  const replicas = [...info.matchAll(ONLINE_REPLICA)].map(([, acked, lag]) => `${acked},${lag}`);
  const value = [formatRanges(slots), offset, ...replicas].join(';');
  return info.replace(line, `${line}\r\n${SHARD_FIELD}${slots[0][0]}:${value}`);
}

/**
 * Combines the shards that a client can write to. The replica count is the lowest of any shard, and offsets are summed.
 * @param slot The slot of the client's database, or a negative number for all shards.
 */
export function mergeShards(fields: Fields, slot: number): Replication {
  const all = fields
    .filter(([name]) => name.startsWith(SHARD_PREFIX))
    .map(([, value]) => parseShard(String(value)));
  const shards = slot < 0 ? all : all.filter(({ slots }) => hasSlot(slots, slot));
  if (shards.length === 0) {
    // A client that sees no replica stops sending WAIT, whereas WAIT corrects a count that is too high. The `FRESHNESS`
    // section is present only while some server's current data is missing.
    const isLate = fields.some(([name]) => name.startsWith(FRESHNESS));
    return { offset: 0, replicas: isLate ? [{ offset: 0, lag: 0 }] : [] };
  }
  const length = Math.min(...shards.map(({ replicas }) => replicas.length));
  return {
    offset: shards.reduce((sum, { offset }) => sum + offset, 0),
    replicas: Array.from({ length }, (_, i) => ({
      offset: shards.reduce((sum, { replicas }) => sum + (replicas[i]?.offset ?? 0), 0),
      lag: Math.max(...shards.map(({ replicas }) => replicas[i]?.lag ?? 0)),
    })),
  };
}

function parseShard(text: string) {
  const [slots = '', own, ...rest] = text.split(';');
  const replicas = rest
    .map((replica) => replica.split(',').map(Number))
    .map(([offset = 0, lag = 0]) => ({ offset, lag }))
    .toSorted((a, b) => b.offset - a.offset);
  return { slots: parseRanges(slots) ?? [], offset: Number(own), replicas };
}

/** Replaces the servers' replication fields with those that a client of the standalone or reader port gets. */
export function withClientReplication(client: LocalClient, fields: Fields): Fields {
  const { isReader, databaseSlot } = client.session;
  const views = getOrCreate(CLIENT_VIEWS, fields, () => new Map<string, Fields>());
  return getOrCreate(views, `${isReader} ${databaseSlot}`, () => replaceFields(client, fields));
}

function replaceFields(client: LocalClient, fields: Fields): Fields {
  const { context, session } = client;
  // A single upstream server has all keys, so its own replication fields are passed on.
  if (context.table.isSingleServer && !session.isReader)
    return fields.filter(([name]) => !name.startsWith(SHARD_PREFIX));
  return [
    ...fields.filter(([name]) => !name.startsWith(SECTION)),
    ...listFields(client, fields).map(([name, value]) => [SECTION + name, value] as const),
  ];
}

function listFields({ context, session }: LocalClient, fields: Fields): Fields {
  const replication = mergeShards(fields, session.databaseSlot);
  const { host, port } = findCounterpart(context, session.isReader);
  if (session.isReader) {
    // Report the replica that is furthest behind or, without replicas, the masters' own offset.
    const { offset } = replication.replicas.at(-1) ?? replication;
    return Object.entries({
      role: 'slave',
      master_host: host,
      master_port: port,
      master_link_status: 'up',
      master_last_io_seconds_ago: replication.replicas.at(-1)?.lag ?? 0,
      master_sync_in_progress: 0,
      slave_repl_offset: offset,
      slave_read_only: 1,
      connected_slaves: 0,
      master_repl_offset: offset,
    });
  }
  return [
    ['role', 'master'],
    ['connected_slaves', replication.replicas.length],
    ...replication.replicas.map(
      ({ offset, lag }, i) =>
        [`slave${i}`, `ip=${host},port=${port},state=online,offset=${offset},lag=${lag}`] as const,
    ),
    ['master_repl_offset', replication.offset],
  ];
}

/** Writes the reply to ROLE that matches `withClientReplication`. */
export function writeRole(writer: RespWriter, client: LocalClient, fields: Fields): void {
  const { databaseSlot, isReader } = client.session;
  const { offset, replicas } = mergeShards(fields, databaseSlot);
  const { host, port } = findCounterpart(client.context, isReader);
  if (isReader) {
    writer.array(5).bulk('slave').bulk(host).integer(port).bulk('connected');
    writer.integer(replicas.at(-1)?.offset ?? offset);
    return;
  }
  writer.array(3).bulk('master').integer(offset).array(replicas.length);
  for (const replica of replicas)
    writer.array(3).bulk(host).bulk(`${port}`).bulk(`${replica.offset}`);
}

/**
 * Returns the reader port's master, or the standalone port's replica, which is that port itself without a reader port.
 */
function findCounterpart({ options, addresses }: ProxyContext, isReader: boolean) {
  const kind = isReader || addresses.readerAddress === null ? 'standalone' : 'reader';
  const announced =
    kind === 'reader' ? options.announceReaderAddress : options.announceStandaloneAddress;
  const address = announced ?? getPortAddress(addresses, kind);
  const host = (announced === null ? options.clientHost : null) ?? getAddressHost(address);
  // Clients cannot connect to a wildcard address, so the host of the proxy's main address stands in.
  const isWildcard = host === '0.0.0.0' || host === '::';
  return {
    host: isWildcard ? getAddressHost(options.announceAddress ?? addresses.address) : host,
    port: getAddressPort(address),
  };
}
