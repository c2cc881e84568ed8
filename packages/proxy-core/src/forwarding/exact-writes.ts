// Some writes leave other data on a replica than on its master, so a failover would change what clients have seen:
//
// - VADD is not replicated if it updates an element.
// - SORT … BY … ALPHA STORE is repeated on the replica, which orders equal weights by its own hash table.
// - XREADGROUP does not replicate the delivery counts of pending entries, nor on Valkey a consumer that gets no entry.
//
// The proxy of the master adds the missing effect with a script, whose commands are replicated one by one. Inside a
// client's script, `lua/wrapper/exact-writes.ts` does that.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, getArgViews, type KeyPositions } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { sendOnce } from '../backend/reply-text.ts';
import { EXACT_MARK } from '../lua/script-facts.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { hashScript } from './script-loading.ts';

const { SORT, VADD, XREADGROUP } = COMMAND_ID;
const EMPTY = Buffer.alloc(0);
const KNOWN_READS_MAX = 16_384;

/**
 * Repeats an update as VREM and VADD. `ARGV` has the position of the element, and the arguments after the key. A second
 * element keeps a set of one from being deleted with its settings. It is added with the same vector and options.
 */
const ADD_VECTOR = toScript(`redis.setresp(3)
local at = tonumber(table.remove(ARGV, 1))
local reply = redis.pcall('VADD', KEYS[1], unpack(ARGV))
if reply ~= false then return reply end
local element = ARGV[at]
local attributes = redis.call('VGETATTR', KEYS[1], element)
local isAlone = redis.call('VCARD', KEYS[1]) == 1
if isAlone then
  ARGV[at] = element .. '.'
  redis.call('VADD', KEYS[1], unpack(ARGV))
  ARGV[at] = element
end
redis.call('VREM', KEYS[1], element)
redis.call('VADD', KEYS[1], unpack(ARGV))
if attributes then redis.call('VSETATTR', KEYS[1], element, attributes) end
if isAlone then redis.call('VREM', KEYS[1], element .. '.') end
return reply`);

/** `KEYS` has the source and the destination, and `ARGV` the options. A list is in the same order everywhere. */
const SORT_AND_STORE = toScript(`local isList = redis.call('TYPE', KEYS[1]).ok == 'list'
local count = redis.pcall('SORT', KEYS[1], unpack(ARGV))
if isList or type(count) ~= 'number' or count == 0 then return count end
redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[2]), 'REPLACE')
return count`);

/** `ARGV` has the group and the consumer. Like XREADGROUP, it does nothing unless all streams have the group. */
const CREATE_CONSUMER = toScript(`for i = 1, #KEYS do
  if redis.pcall('XPENDING', KEYS[i], ARGV[1], '-', '+', 1).err then return 0 end
end
for i = 1, #KEYS do redis.call('XGROUP', 'CREATECONSUMER', KEYS[i], ARGV[1], ARGV[2]) end
return 1`);

/** `ARGV` has the group, the consumer, the count and an ID. Claims the entries that were just read, as they are. */
const COPY_DELIVERIES =
  toScript(`local pending = redis.pcall('XPENDING', KEYS[1], ARGV[1], '(' .. ARGV[4], '+', ARGV[3], ARGV[2])
for _, entry in ipairs(pending) do
  if #redis.call('XRANGE', KEYS[1], entry[1], entry[1]) > 0 then
    redis.call('XCLAIM', KEYS[1], ARGV[1], ARGV[2], 0, entry[1], 'IDLE', entry[3], 'RETRYCOUNT', entry[4], 'JUSTID')
  end
end`);

/** The sources of those that use only their declared keys. */
export const KEYED_WRITE_SCRIPTS: readonly string[] = [
  ADD_VECTOR,
  CREATE_CONSUMER,
  COPY_DELIVERIES,
].map(({ body }) => String(body));

/** The sources of these scripts, whose commands are no client's. */
export const EXACT_WRITE_SCRIPTS: readonly string[] = [
  ADD_VECTOR,
  SORT_AND_STORE,
  CREATE_CONSUMER,
  COPY_DELIVERIES,
].map(({ body }) => String(body));

interface OwnScript {
  readonly body: Buffer;
  readonly digest: string;
}

function toScript(source: string): OwnScript {
  const body = Buffer.from(EXACT_MARK + source);
  return { body, digest: hashScript(body) };
}

/** Checks whether the scanned command needs this module, and therefore the slow path. Allocates nothing. */
export function mayReplicateInexactly(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (id !== VADD && id !== SORT && id !== XREADGROUP) return false;
  const { options, loop } = client.context;
  if (options.upstream !== null) return false;
  return id !== XREADGROUP || !loop.knownGroupReads.has(hashArguments(client, scanner, bytes));
}

/** Returns a small integer that identifies the client's database and the command's arguments. */
function hashArguments(
  { session }: Client,
  { argStart, argEnd, argc }: RequestScanner,
  bytes: Buffer,
): number {
  let hash = session.database;
  const end = argEnd[argc - 1] ?? 0;
  for (let at = argStart[1] ?? 0; at < end; at++)
    hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01_00_01_93);
  return hash >>> 2;
}

/** Returns a script with the same reply as the scanned VADD or SORT, or `span` itself if that replicates exactly. */
export function toExactWrite(
  client: Client,
  id: number,
  scanner: RequestScanner,
  span: Span,
  keys: KeyPositions,
): Span {
  const [, key = EMPTY, ...args] = getArgViews(scanner, span.bytes);
  let bytes: Buffer | null = null;
  if (id === VADD) {
    const vector = isWord(args[0], 'REDUCE') ? 2 : 0;
    const valueCount = isWord(args[vector], 'VALUES') ? Number(String(args[vector + 1])) : 0;
    bytes = encodeCall(client, ADD_VECTOR, [key], [`${vector + valueCount + 3}`, ...args]);
  } else if (
    id === SORT &&
    ['BY', 'ALPHA'].every((word) => args.some((arg) => isWord(arg, word)))
  ) {
    const destination = keys.count === 2 ? args[(keys.indexes[1] ?? 0) - 2] : undefined;
    if (destination !== undefined)
      bytes = encodeCall(client, SORT_AND_STORE, [key, destination], args);
  }
  return bytes === null ? span : { bytes, start: 0, end: bytes.length };
}

/**
 * Sends the script that creates the consumer of the scanned XREADGROUP, which the caller sends next. A read of new
 * entries needs that only once.
 * @param connection The client's connection to the master, or `null` if another proxy has the master.
 * @returns The argument for `finishGroupRead`, or `null` if the command has an unusual form.
 */
export function beginGroupRead(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  connection: BackendConnection | null,
): GroupRead | null {
  const read = parseGroupRead(getArgViews(scanner, span.bytes));
  if (read === null) return null;
  const { names, keys, ids } = read;
  const known = client.context.loop.knownGroupReads;
  const hash = hashArguments(client, scanner, span.bytes);
  if (known.size >= KNOWN_READS_MAX) known.clear();
  if (ids.every((id) => id === '>')) known.add(hash);
  if (connection === null) return read;
  sendOnce(connection, encodeCall(client, CREATE_CONSUMER, keys, names), (reply) => {
    if (reply === ':0' || reply === null) known.delete(hash);
  });
  return read;
}

/** Sends the scripts that replicate the delivery counts of the pending entries that `XREADGROUP` has just read. */
export function finishGroupRead(
  client: Client,
  { names, count, keys, ids }: GroupRead,
  connection: BackendConnection,
): void {
  for (const [index, id] of ids.entries()) {
    const start = id.includes('-') ? id : `${id}-0`;
    if (id !== '>')
      sendOnce(
        connection,
        encodeCall(client, COPY_DELIVERIES, keys.slice(index, index + 1), [...names, count, start]),
      );
  }
}

interface GroupRead {
  /** The group and the consumer. */
  readonly names: readonly Buffer[];
  readonly count: string;
  readonly keys: readonly Buffer[];
  readonly ids: readonly string[];
}

/** Parses the usual form of XREADGROUP. Returns `null` for any other, which the server may reject. */
function parseGroupRead(args: readonly Buffer[]): GroupRead | null {
  const streams = args.findIndex((arg, index) => index > 3 && isWord(arg, 'STREAMS'));
  const options = args
    .slice(4, streams)
    .map((arg) => `${String(arg)} `)
    .join('');
  const isValid = /^(?:COUNT \d{1,15} |BLOCK \d{1,15} |NOACK )*$/i.test(options);
  const keyCount = (args.length - streams - 1) / 2;
  if (!isWord(args[1], 'GROUP') || streams < 0 || !isValid || !Number.isInteger(keyCount))
    return null;
  const ids = args.slice(-keyCount).map(String);
  if (!ids.every((id) => /^(?:>|\d{1,19}(?:-\d{1,19})?)$/.test(id))) return null;
  const count = Number(/.*COUNT (\d+)/i.exec(options)?.[1]) || Number.MAX_SAFE_INTEGER;
  return {
    names: args.slice(2, 4),
    count: `${count}`,
    keys: args.slice(streams + 1, -keyCount),
    ids,
  };
}

function isWord(arg: Buffer | undefined, word: string): boolean {
  return arg?.length === word.length && String(arg).toUpperCase() === word;
}

function encodeCall(
  { context }: Client,
  { body, digest }: OwnScript,
  keys: readonly Buffer[],
  args: readonly (Buffer | string)[],
): Buffer {
  // An unknown script would count as a write to every key.
  context.scripts.addRun(digest, body);
  return encodeCommand(['EVAL', body, `${keys.length}`, ...keys, ...args]);
}
