// Commands without keys that take effect on all shards at one instant: a flush, and DBSIZE, KEYS or RANDOMKEY in a
// transaction. Each shard gets its own command within one operation, which locks the whole shard.
//
// A server that imports slots or a database is flushed only where it is the owner already. The transfer brings it the
// source's flush in its place among the writes, and starts again if the destination's own flush has deleted its copies.
import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { getOrCreate, requireDefined } from '@undermoon/runtime';
import { getDatabaseSlot, toServerDatabase } from '@undermoon/slots/internal';
import { getMode } from '../../forwarding/find-path.ts';
import { filterKeyList, type KeyFilter } from '../../protocol/key-list.ts';
import { getBulkPayload, isError, REPLY_SLOT_DOWN, splitElements } from '../../protocol/replies.ts';
import { concatReplies } from '../../protocol/split-command.ts';
import type { AtomicCommand } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { isHiddenKey } from '../../request/internal-keys.ts';
import { isInCluster } from '../../request/routes.ts';
import { countShardSlots, getShards } from '../../routing/slot-shards.ts';
import { describeCommand } from '../atomic/operation.ts';
import { getOnlyReply, submit } from '../atomic/submit.ts';
import { isNothing } from '../fan-out/send-by-key.ts';
import { hasValidFlushMode, mergeFlushReplies } from '../fan-out/server-commands.ts';
import { RANDOM_TRIES, SAMPLE } from './fan-out-commands.ts';

const { DBSIZE, FLUSHALL, FLUSHDB, KEYS, RANDOMKEY } = COMMAND_ID;
const FOR_WHOLE_SHARDS: ReadonlySet<number> = new Set([DBSIZE, FLUSHALL, FLUSHDB, KEYS, RANDOMKEY]);

/** A shard's share of FLUSHALL. Its arguments are the mode or an empty string, and the shard's databases besides 0. */
const FLUSH_DATABASES = `local function flush()
  if ARGV[1] == '' then return redis.call('${TAGGED_COMMANDS.flushAll}') end
  return redis.call('${TAGGED_COMMANDS.flushAll}', ARGV[1])
end
redis.call('SELECT', 0)
local reply = flush()
for i = 2, #ARGV do
  if not redis.pcall('SELECT', ARGV[i]).err and redis.call('DBSIZE') > 0 then flush() end
end
return reply`;

/** The commands that stand for one command of a client, and the function that turns their replies into its reply. */
export interface Expansion {
  readonly commands: readonly AtomicCommand[];
  readonly merge: (replies: readonly Buffer[]) => Buffer;
}

/** A cluster client's command concerns only its node. */
export function locksWholeShards(client: Client): boolean {
  return getMode(client) === 'replicated' && !isInCluster(client);
}

export function isForWholeShards(id: number): boolean {
  return FOR_WHOLE_SHARDS.has(id);
}

/** No server can limit a flush to a tenant. */
export function isAtomicFlush(client: Client, id: number, args: readonly Buffer[]): boolean {
  const isFlush = (id === FLUSHALL || id === FLUSHDB) && hasValidFlushMode(args);
  return isFlush && client.session.tenant === null && locksWholeShards(client);
}

/** Runs FLUSHALL, or FLUSHDB in database 0. */
export function flushAtomically(client: Client, id: number, args: readonly Buffer[]): void {
  let expansion = expandForShards(client, id, args);
  submit(client, {
    commands: expansion.commands,
    describeAgain: () => (expansion = expandForShards(client, id, args)).commands,
    toReply: (result) =>
      result === null || Buffer.isBuffer(result) ? getOnlyReply(result) : expansion.merge(result),
  });
}

/** Describes a command for which `isForWholeShards` holds, by the current routing table. */
export function expandForShards(client: Client, id: number, args: readonly Buffer[]): Expansion {
  const shards = getShards(client.context.table);
  const slotCounts = countShardSlots(client.context.table);
  const lines = listLines(client, id, args, shards);
  const commands = [...slotCounts].flatMap(([shard, slotCount]) =>
    lines(shard).map((bytes) => {
      // The script is the proxy's own, and stands for a FLUSHDB.
      const named = id === FLUSHALL ? encodeCommand(['FLUSHDB']) : bytes;
      return { ...describeCommand(client, named, [shard]), bytes, slotCount };
    }),
  );
  const merge = (replies: readonly Buffer[]): Buffer => {
    if (replies.length === 0) return REPLY_SLOT_DOWN;
    if (id === FLUSHALL || id === FLUSHDB) return mergeFlushReplies(replies);
    // During a migration, a server also stores keys that another one serves.
    const isOwn =
      (index: number): KeyFilter =>
      (bytes, start, end) =>
        shards[client.context.placement.getSlot(bytes, start, end)] === commands[index]?.slots[0];
    return replies.find((reply) => isError(reply)) ?? mergeListings(client, id, replies, isOwn);
  };
  return { commands, merge };
}

/** Returns the function that lists the commands for a shard. */
function listLines(
  { context }: Client,
  id: number,
  args: readonly Buffer[],
  shards: Int16Array,
): (shard: number) => readonly Buffer[] {
  const command = encodeCommand(args);
  if (id === DBSIZE) return () => [command, SAMPLE];
  if (id === RANDOMKEY) return () => Array.from({ length: RANDOM_TRIES }, () => command);
  if (id !== FLUSHALL) return () => [command];
  const owned = new Map<number | undefined, number[]>();
  for (let database = 1; database < context.options.databases; database++)
    getOrCreate(owned, shards[getDatabaseSlot(database)], () => []).push(
      toServerDatabase(database),
    );
  return (shard) => [
    encodeCommand(['EVAL', FLUSH_DATABASES, 0, args[1] ?? '', ...(owned.get(shard) ?? [])]),
  ];
}

function mergeListings(
  client: Client,
  id: number,
  replies: readonly Buffer[],
  isOwn: (index: number) => KeyFilter,
): Buffer {
  const isListed =
    (index: number): KeyFilter =>
    (bytes, start, end) =>
      isOwn(index)(bytes, start, end) && !isHiddenKey(client, bytes, start, end);
  if (id === KEYS)
    return concatReplies(
      [],
      replies.map((reply, i) => filterKeyList(reply, isListed(i))),
    );
  if (id === RANDOMKEY) {
    const found = replies.filter((reply, i) => !isNothing(reply) && accepts(isListed(i), reply));
    const key = found[client.context.loop.nextTurn() % found.length];
    return key ?? encodeClientReply(client, (writer) => writer.null());
  }
  // Each count is scaled by the share of the shard's own keys in its sample, which is all of them without a migration.
  let total = 0;
  for (let i = 0; i < replies.length; i += 2) {
    const count = Number(requireDefined(replies[i]).toString('latin1', 1));
    const sample = splitElements(requireDefined(splitElements(requireDefined(replies[i + 1]))[1]));
    const own = sample.filter((key) => accepts(isOwn(i), key));
    total += sample.length === 0 ? count : Math.round((count * own.length) / sample.length);
  }
  return encodeClientReply(client, (writer) => writer.integer(total));
}

function accepts(filter: KeyFilter, bulk: Buffer): boolean {
  const key = getBulkPayload(bulk);
  return filter(key, 0, key.length);
}
