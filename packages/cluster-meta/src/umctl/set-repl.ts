import { groupBy, type Outcome } from '@undermoon/runtime';
import { parseEpoch } from '../epoch.ts';
import { readJsonText } from '../json/form.ts';
import { SHARD_SYNC_CODEC } from '../json/shard-sync.ts';
import { type NodeAddress, parseNodeAddress } from '../node-address.ts';
import { parseShardId, type Role } from '../node.ts';
import { quote } from '../quote.ts';
import { type ShardSync, UNTRACKED } from '../shard-sync.ts';
import type { ReplEntry, SetRepl } from './commands.ts';
import { encodeFlags, parseFlags } from './flags.ts';
import { DEFAULT_UMCTL_LIMITS, type UmctlLimits } from './limits.ts';
import {
  catchArgsError,
  toArgsError,
  within,
  ArgCursor,
  ArgsError,
  type UmctlErrorCode,
} from './arg-cursor.ts';

/** Encodes the arguments after `UMCTL SETREPL`, preserving the order of entries. With a lease, each entry ends with its shard's record as JSON. */
export function encodeSetRepl(command: SetRepl): string[] {
  const ids = command.entries.map(({ shard }) => shard);
  const shards = ids.some((id) => id !== undefined) ? ids.join(':') : undefined;
  const items = command.entries.flatMap(({ nodeAddress, witnessed = [] }) =>
    witnessed.map(({ master, term }) => `${nodeAddress}/${master}/${term}`),
  );
  const witnesses = items.length > 0 ? items.join(';') : undefined;
  const clusterId = command.entries.find((entry) => entry.clusterId)?.clusterId;
  const flags = encodeFlags({ ...command, compress: false, shards, clusterId, witnesses });
  const args = [String(command.epoch), flags];
  for (const { role, clusterName, nodeAddress, peers, sync = UNTRACKED } of command.entries) {
    args.push(role, clusterName ?? '', nodeAddress, String(peers.length));
    for (const peer of peers) args.push(peer.nodeAddress, peer.proxyAddress);
    if (command.leaseMs !== undefined) args.push(JSON.stringify(SHARD_SYNC_CODEC.write(sync)));
  }
  return args;
}

/**
 * Parses the arguments after `UMCTL SETREPL`, decoded as UTF-8. A node that is listed twice is an error, since it
 * can have only one role. Error messages name the entry.
 */
export function parseSetRepl(
  args: readonly string[],
  limits: Partial<Pick<UmctlLimits, 'argsMax' | 'nodesMax'>> = {},
): Outcome<SetRepl, UmctlErrorCode> {
  const { argsMax, nodesMax } = { ...DEFAULT_UMCTL_LIMITS, ...limits };
  return catchArgsError(() => {
    const cursor = new ArgCursor(args, argsMax);
    const epoch = cursor.epoch();
    const flags = parseFlags(cursor.required('flags'));
    const { force, recipient, bootId, leaseMs, shards, clusterId, witnesses } = flags;
    const roles = readEntries(cursor, nodesMax, leaseMs !== undefined).map((entry) =>
      clusterId && entry.clusterName ? { ...entry, clusterId } : entry,
    );
    const numbered = shards === undefined ? roles : withShardIds(roles, shards);
    const entries =
      witnesses === undefined ? numbered : withWitnessed(numbered, witnesses, nodesMax);
    return { epoch, force, recipient, bootId, leaseMs, entries };
  });
}

function readEntries(cursor: ArgCursor, nodesMax: number, hasSync: boolean): readonly ReplEntry[] {
  const entries = new Map<NodeAddress, ReplEntry>();
  let peersLeft = nodesMax;
  while (cursor.remaining > 0) {
    within(`entries[${entries.size}]`, () => {
      const entry = readEntry(cursor, peersLeft);
      const { nodeAddress, peers } = entry;
      if (entries.has(nodeAddress)) throw new ArgsError(`node ${nodeAddress} is listed twice`);
      entries.set(nodeAddress, hasSync ? { ...entry, sync: readSync(cursor) } : entry);
      peersLeft -= peers.length;
    });
  }
  return [...entries.values()];
}

function withShardIds(entries: readonly ReplEntry[], flag: string): readonly ReplEntry[] {
  const ids = flag.split(':', entries.length + 1);
  if (ids.length !== entries.length) throw new ArgsError('SHARDS: not one ID per entry');
  return entries.map((entry, index) => {
    const text = ids[index] ?? '';
    if (text === '') return entry;
    const shard = parseShardId(text);
    if (shard === null) throw new ArgsError(`SHARDS: ${quote(text)} is not a shard ID`);
    return { ...entry, shard };
  });
}

function withWitnessed(
  entries: readonly ReplEntry[],
  flag: string,
  countMax: number,
): readonly ReplEntry[] {
  const items = flag.split(';', countMax + 1);
  if (items.length > countMax) throw new ArgsError('WITNESSES: over the limit');
  const parsed = items.map((item) => {
    const [node, masterText, termText = ''] = item.split('/', 3);
    const [master, term] = [parseNodeAddress(masterText), parseEpoch(termText)];
    if (master !== null && term !== null) return { node, witnessed: { master, term } };
    throw new ArgsError(`WITNESSES: ${quote(item)} is not <witness>/<master>/<term>`);
  });
  const byNode = groupBy(parsed, ({ node }) => node);
  return entries.map((entry) => {
    const witnessed = byNode.get(entry.nodeAddress)?.map((each) => each.witnessed);
    return witnessed === undefined ? entry : { ...entry, witnessed };
  });
}

function readEntry(cursor: ArgCursor, peersMax: number): ReplEntry {
  const role = readRole(cursor);
  const clusterName = cursor.clusterName();
  const nodeAddress = cursor.address('node address');
  const count = cursor.count('peer count', 2);
  if (count > peersMax) throw new ArgsError(`peer count ${count}: over the limit`);
  const peers = Array.from({ length: count }, (_, i) => ({
    nodeAddress: cursor.address(`peers[${i}]: node address`),
    proxyAddress: cursor.address(`peers[${i}]: proxy address`),
  }));
  return { role, clusterName, nodeAddress, peers };
}

function readSync(cursor: ArgCursor): ShardSync {
  const sync = readJsonText(SHARD_SYNC_CODEC, cursor.required('sync'));
  if (!sync.ok) throw toArgsError('sync: ', sync);
  return sync.value;
}

function readRole(cursor: ArgCursor): Role {
  const arg = cursor.required('role');
  if (/^master$/i.test(arg)) return 'master';
  if (/^replica$/i.test(arg)) return 'replica';
  throw new ArgsError(`role ${quote(arg)}: not master or replica`);
}
