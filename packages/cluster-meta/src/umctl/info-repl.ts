import { getReplyText, type RespValue, type RespWriter } from '@undermoon/resp';
import { ok, err, type Outcome } from '@undermoon/runtime';
import { parseClusterName } from '../cluster-name.ts';
import { ID_PATTERN } from '../json/form.ts';
import { parseNodeAddress, type NodeAddress } from '../node-address.ts';
import { parseShardId, type ReplPeer } from '../node.ts';
import { quote } from '../quote.ts';
import type { ReplicationHistory } from '../replication-history.ts';
import type { ReplEntry } from './commands.ts';

/** One element of the reply to `UMCTL INFOREPL`: a proxy's Redis server, its desired role and its status. */
export interface BackendInfo extends ReplEntry {
  /** `null` for a proxy of undermoon 0.6.2, which does not monitor its servers. */
  readonly status: BackendStatus | null;
}

/** What a proxy has observed of one of its Redis servers. `null` means unknown. */
export interface BackendStatus {
  /** The result of the last `ROLE`: `master`, `replica`, `unreachable` or `unknown`. */
  readonly observedRole: string;
  /** The state of a replica's link to its master, such as `connected`; otherwise `none`. */
  readonly link: string;
  readonly offset: number | null;
  /** `ok` if the server has its desired role and master, otherwise the problem, such as `link-down`. */
  readonly state: string;
  /** How long the server has been unreachable, or running after data loss; 0 if it is up. */
  readonly downForMs: number;
  /** The `run_id` of the Redis process, or `null` while it is unreachable. */
  readonly runId: string | null;
  /**
   * The replica has completed a sync from its assigned master and has stayed reachable since. This says nothing
   * about its lag, and is used only where the broker does not track the shard.
   */
  readonly hasSynced: boolean;
  /**
   * - `lease`, `solo`: the master is serving, with a lease from its replica's proxy or without its replica.
   * - `waiting`: the master has neither, so its clients wait.
   * - `replica`: the server is a replica.
   * - `unmanaged`: the roles came without a lease duration, so there is no protection against split brain.
   */
  readonly mode: ServingMode;
  readonly keyCount: number | null;
  /** Present while the master has keys of slots that have migrated away: how many it has deleted so far. */
  readonly cleanedKeyCount?: number | undefined;
  /** True for a replica that has not finished its first AOF since it connected to its master. */
  readonly isAofIncomplete?: boolean | undefined;
  /** True while its proxy refuses the metadata of a newer release, and so could not serve it as a new master. */
  readonly needsUpgrade?: boolean | undefined;
  /** How long ago `keyCount`, `history` and `marker` were read. */
  readonly sampledAgoMs: number | null;
  readonly history: ReplicationHistory | null;
  readonly marker: CommitMarker | null;
  /** The server is loading its dataset from disk. */
  readonly isLoading: boolean;
  /** The master restarted with less data than its replica may have, and gets no traffic. */
  readonly hasDataLoss: boolean;
  /** The server accepts connections but does not reply. */
  readonly isUnresponsive: boolean;
  /** Present if the server reports no `run_id`, as Kvrocks. `runId` is then a substitute, and slots cannot migrate. */
  readonly lacksRunId?: true;
  /**
   * With `hasDataLoss`, how the master compares with the replicas that can be read. `newest`: none has newer data.
   * `rival`: one may have. Absent if one has, or is still being compared.
   */
  readonly comparison?: 'newest' | 'rival' | undefined;
  /** Present if the server is running but rejects commands. */
  readonly condition?: ServerCondition | undefined;
}

/**
 * Why a running Redis server rejects commands.
 * - `busy`: a script or function has run for longer than `busy-reply-threshold` (BUSY).
 * - `loading`: it is loading its data (LOADING).
 * - `write-error`: it cannot write its AOF or snapshot, and therefore rejects writes (MISCONF).
 * - `denied`: it does not accept the proxy's login (NOAUTH or WRONGPASS).
 */
export type ServerCondition = 'busy' | 'loading' | 'write-error' | 'denied';

export const SERVER_CONDITIONS: readonly ServerCondition[] = [
  'busy',
  'loading',
  'write-error',
  'denied',
];

const SERVING_MODES: readonly ServingMode[] = ['lease', 'solo', 'waiting', 'replica', 'unmanaged'];

/** See `BackendStatus.mode`. */
export type ServingMode = 'lease' | 'solo' | 'waiting' | 'replica' | 'unmanaged';

/** The position of the last writes in a server's data. Unlike the replication offset, it is preserved in an AOF. */
export interface CommitMarker {
  /** The master that executed the writes, and the version of its shard's record at that time. */
  readonly master: NodeAddress;
  readonly version: number;
  /** The two parts of a stream ID: milliseconds since the Unix epoch on that master, and a counter within them. */
  readonly timeMs: number;
  readonly sequence: number;
}

const SERVERS_MAX = 64;
const LINES_MAX = 256;
const PEER_FIELD = { master: 'replica', replica: 'master' } as const;
const HISTORY = /^([0-9a-f]{40}):(\d{1,16})(?::([0-9a-f]{40}):(\d{1,16}))?$/;
const MARKER = /^(\d{1,15})-(\d{1,15}):(\d{1,15})@(.+)$/;

/** Writes the reply to `UMCTL INFOREPL`. The lines of undermoon 0.6.2 come first, unchanged. */
export function writeInfoRepl(writer: RespWriter, backends: readonly BackendInfo[]): RespWriter {
  writer.array(backends.length);
  for (const { clusterName, clusterId, role, nodeAddress, peers, shard, status } of backends) {
    const lines = [
      `cluster:${clusterName ?? ''}`,
      `role:${role}`,
      `node_address:${nodeAddress}`,
      ...peers.map((peer) => `${PEER_FIELD[role]}:${peer.nodeAddress}@${peer.proxyAddress}`),
      ...(status === null ? [] : formatStatus(status)),
      ...(shard === undefined ? [] : [`shard:${shard}`]),
      ...(clusterId === undefined ? [] : [`cluster_id:${clusterId}`]),
    ];
    writer.array(lines.length);
    for (const line of lines) writer.bulk(`${line}\n`);
  }
  return writer;
}

/**
 * Parses the reply to `UMCTL INFOREPL`. Unknown fields are ignored. An error reply, an invalid field, more than 64
 * servers or more than 256 lines for one of them fail the whole reply.
 */
export function parseInfoRepl(reply: RespValue): Outcome<readonly BackendInfo[], 'BAD_REPLY'> {
  try {
    if (reply.type === 'error') throw new InvalidReply(`error reply ${quote(reply.value)}`);
    return ok(readArray(reply, SERVERS_MAX, 'servers').map(parseBackend));
  } catch (error) {
    if (!(error instanceof InvalidReply)) throw error;
    return err('BAD_REPLY', `INFOREPL: ${error.message}`);
  }
}

/** Finds one server in a reply to `UMCTL INFOREPL`. Returns `null` unless the reply is valid and lists it. */
export function findBackendInfo(reply: RespValue | null, node: NodeAddress): BackendInfo | null {
  const backends = reply === null ? null : parseInfoRepl(reply);
  if (backends?.ok !== true) return null;
  return backends.value.find(({ nodeAddress }) => nodeAddress === node) ?? null;
}

class InvalidReply extends Error {}

function formatStatus(status: BackendStatus): string[] {
  const { history, marker } = status;
  const older = history?.older ? `:${history.older.id}:${history.older.offset}` : '';
  return [
    `observed_role:${status.observedRole}`,
    `link:${status.link}`,
    `offset:${status.offset ?? -1}`,
    `state:${status.state}`,
    `down_for_ms:${status.downForMs}`,
    `mode:${status.mode}`,
    status.runId !== null && `run_id:${status.runId}`,
    status.hasSynced && 'has_synced:1',
    `keys:${status.keyCount ?? -1}`,
    status.cleanedKeyCount !== undefined && `cleaned_keys:${status.cleanedKeyCount}`,
    `sampled_ago_ms:${status.sampledAgoMs ?? -1}`,
    history !== null && `history:${history.id}:${history.offset}${older}`,
    marker !== null &&
      `marker:${marker.timeMs}-${marker.sequence}:${marker.version}@${marker.master}`,
    status.isLoading && 'loading:1',
    status.isAofIncomplete === true && 'aof_incomplete:1',
    status.needsUpgrade === true && 'needs_upgrade:1',
    status.hasDataLoss && 'data_loss:1',
    status.comparison !== undefined && `comparison:${status.comparison}`,
    status.isUnresponsive && 'unresponsive:1',
    status.lacksRunId === true && 'no_run_id:1',
    status.condition !== undefined && `condition:${status.condition}`,
  ].filter((line) => line !== false);
}

function parseBackend(value: RespValue): BackendInfo {
  const lines = readArray(value, LINES_MAX, 'lines').map(
    (line) => getReplyText(line)?.trimEnd() ?? '',
  );
  const getAll = (name: string): string[] =>
    lines.filter((line) => line.startsWith(`${name}:`)).map((line) => line.slice(name.length + 1));
  const get = (name: string): string | undefined => getAll(name)[0];
  const role = get('role');
  if (role !== 'master' && role !== 'replica') return invalid('role', role);
  const [address, shard] = [get('node_address'), get('shard')];
  const clusterId = get('cluster_id')?.match(ID_PATTERN)?.[0];
  return {
    clusterName: parseClusterName(get('cluster')),
    ...(clusterId && { clusterId }),
    role,
    nodeAddress: parseNodeAddress(address) ?? invalid('node_address', address),
    peers: getAll(PEER_FIELD[role]).map(
      (peer) => parsePeer(peer) ?? invalid(PEER_FIELD[role], peer),
    ),
    ...(shard !== undefined && { shard: parseShardId(shard) ?? invalid('shard', shard) }),
    status: get('down_for_ms') === undefined ? null : parseStatus(get),
  };
}

function parseStatus(get: (name: string) => string | undefined): BackendStatus {
  const getNumber = (name: string): number | null => {
    const text = get(name) ?? '-1';
    if (text === '-1') return null;
    return /^\d{1,15}$/.test(text) ? Number(text) : invalid(name, text);
  };
  const [history, marker] = [get('history'), get('marker')];
  const cleanedKeyCount = getNumber('cleaned_keys');
  const comparison = get('comparison');
  const condition = SERVER_CONDITIONS.find((each) => each === get('condition'));
  return {
    observedRole: get('observed_role') ?? 'unknown',
    link: get('link') ?? 'none',
    offset: getNumber('offset'),
    state: get('state') ?? 'unknown',
    downForMs: getNumber('down_for_ms') ?? invalid('down_for_ms', '-1'),
    runId: get('run_id') ?? null,
    hasSynced: get('has_synced') === '1',
    // Not `unmanaged`, which would make the broker ignore the shard's record.
    mode: SERVING_MODES.find((mode) => mode === get('mode')) ?? 'waiting',
    keyCount: getNumber('keys'),
    ...(cleanedKeyCount !== null && { cleanedKeyCount }),
    ...(get('needs_upgrade') === '1' && { needsUpgrade: true }),
    sampledAgoMs: getNumber('sampled_ago_ms'),
    history: history === undefined ? null : parseHistory(history),
    marker: marker === undefined ? null : parseMarker(marker),
    isLoading: get('loading') === '1',
    ...(get('aof_incomplete') === '1' && { isAofIncomplete: true }),
    hasDataLoss: get('data_loss') === '1',
    isUnresponsive: get('unresponsive') === '1',
    ...(get('no_run_id') === '1' && { lacksRunId: true }),
    ...((comparison === 'newest' || comparison === 'rival') && { comparison }),
    ...(condition && { condition }),
  };
}

function parsePeer(text: string): ReplPeer | null {
  const [nodeAddress, proxyAddress] = text.split('@').map(parseNodeAddress);
  return nodeAddress && proxyAddress ? { nodeAddress, proxyAddress } : null;
}

function parseHistory(text: string): ReplicationHistory {
  const [, id, offset, olderId, olderOffset] = HISTORY.exec(text) ?? [];
  const older = olderId === undefined ? null : { id: olderId, offset: Number(olderOffset) };
  return { id: id ?? invalid('history', text), offset: Number(offset), older };
}

function parseMarker(text: string): CommitMarker {
  const [, timeMs, sequence, version, address] = MARKER.exec(text) ?? [];
  const master = parseNodeAddress(address) ?? invalid('marker', text);
  return { master, version: Number(version), timeMs: Number(timeMs), sequence: Number(sequence) };
}

function readArray(value: RespValue, lengthMax: number, what: string): readonly RespValue[] {
  if (value.type === 'array' && value.items.length <= lengthMax) return value.items;
  throw new InvalidReply(`expected an array of at most ${lengthMax} ${what}`);
}

function invalid(field: string, text: string | undefined): never {
  throw new InvalidReply(`${field} is ${text === undefined ? 'missing' : quote(text)}`);
}

/**
 * Checks whether a marker was written after another. As in Raft, the later master wins, so the writes that a former
 * master executed but never acknowledged do not outrank those of its successor. Two clocks are never compared.
 */
function isNewerMarker(marker: CommitMarker, other: CommitMarker): boolean {
  if (marker.master !== other.master) return marker.version > other.version;
  return (marker.timeMs - other.timeMs || marker.sequence - other.sequence) > 0;
}

/** Returns a positive number if `a` is the newer marker, and a negative one if `b` is. Any marker is newer than none. */
export function compareMarkers(
  a: CommitMarker | null = null,
  b: CommitMarker | null = null,
): number {
  if (a === null || b === null) return Number(a !== null) - Number(b !== null);
  return Number(isNewerMarker(a, b)) - Number(isNewerMarker(b, a));
}
