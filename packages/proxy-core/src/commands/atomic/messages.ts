// The messages of the commit protocol. Between proxies, a request is `UMCTL COMMIT number header body copies`, and its
// response an array of the same four. The header is JSON. A request's `redo` follows its copies, in the same argument.
//
// A message can also carry a batch of requests, or their responses. Its header is then an array: the sizes of each one's
// body, copies and redo, and then their headers. All of those bytes are in `body`, back to back.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { errorReply, getBulkPayload, splitElements } from '../../protocol/replies.ts';

export const EMPTY: Buffer = Buffer.alloc(0);
/** No RESP value starts with this, so a proxy of 0.2 reads no further than the copies. */
const REDO_SEPARATOR = Buffer.from([0]);
export const REPLY_INVALID_REQUEST: Buffer = errorReply('ERR invalid arguments for UMCTL COMMIT');

/**
 * How a key is lent: as a whole, or as an empty collection whose new elements go back with this command. A key that is
 * expected to be `absent` is lent as an empty string if it exists, on which a pop fails.
 */
export type LendMode = 'value' | 'absent' | 'LPUSH' | 'RPUSH' | 'SADD';

/** One shard's share of a transaction. */
export interface Part extends TransactionInfo {
  /** The number of commands in the request's body. */
  readonly count: number;
  readonly isRead: boolean;
  /** False if its commands need no MULTI around them, because each stands alone. */
  readonly isTransaction: boolean;
  /** True if a server at `maxmemory` must reject it. */
  readonly needsMemory: boolean;
  /** The keys that the home gets copies of, and the largest total size to send. */
  readonly lent: readonly (readonly [key: string, mode: LendMode])[];
  readonly lentBytesMax: number;
  /** Added by the shard: the lent keys that have a value. */
  readonly found?: readonly string[] | undefined;
  /** Added by the shard: see `Hold.importTurn`. Its keys have been locked for `lockedForMs`. */
  readonly importTurn?: string | undefined;
  readonly lockedForMs?: number | undefined;
  /** For the home: the keys of the request's copies. */
  readonly borrowed: readonly (readonly [key: string, mode: LendMode, shard: number])[];
  /** For the home: the highest version of DUMP payloads that the other shards can restore. */
  readonly dumpVersionMax?: number | undefined;
  /** For the home: the LFU counter of each borrowed key, or -1, and the keys that can only go back as whole values. */
  readonly frequencies?: readonly number[] | undefined;
  readonly unsaved?: readonly string[] | undefined;
  /** For the home: true if a copy that has expired by its clock keeps the time that it had left. */
  readonly toleratesSkew?: boolean | undefined;
  /** See `AtomicCommand.slotCount`. */
  readonly slotCount?: number | undefined;
  /** True if its keys may be in other databases too. */
  readonly spansDatabases?: boolean | undefined;
  /** With WATCH: the keys of this shard that are watched, and the time at which the first of all expires. */
  readonly watched?: readonly string[] | undefined;
  readonly deadlineMs?: number | undefined;
  /** True if the server's clock was past that time before the watch was checked. */
  readonly isClockAhead?: boolean | undefined;
  /** How long the shard leaves the transaction to its coordinator. */
  readonly patienceMs: number;
}

/** What a shard needs to run commands without a lock. */
export type DirectPart = Pick<
  Part,
  | 'keys'
  | 'slots'
  | 'count'
  | 'isRead'
  | 'isTransaction'
  | 'database'
  | 'protocol'
  | 'hasScripts'
  | 'user'
  | 'isWholeShard'
  | 'slotCount'
>;

/**
 * | Verb    | The shard                                                                  | Success     |
 * | ------- | -------------------------------------------------------------------------- | ----------- |
 * | run     | Runs the commands without a lock                                           | `done`      |
 * | lock    | Locks the keys in memory, and waits for them if `mayWait` is set           | `done`      |
 * | read    | Locks the keys, runs the commands and returns the copies                   | `done`      |
 * | release | Ends a lock that was not prepared, and says whether it has lasted          | `done`      |
 * | prepare | Locks the keys, stores the commands and returns the copies. A home runs    | `prepared`  |
 * | commit  | Runs the prepared commands, and then those of the body                     | `committed` |
 * | abort   | Drops them, or refuses the transaction                                     | `aborted`   |
 * | ask     | Returns its state, and refuses an unknown transaction if `mayRefuse` is set |             |
 * | forget  | Deletes its record                                                         | `done`      |
 * | sync    | Waits until its disk has everything that it has written                    | `done`      |
 * | redo    | Returns the parts that it keeps for the shard whose lineage is `id`        | `done`      |
 * | hello   | Does nothing. Proxies of 0.2 send it                                       | `done`      |
 */
export const VERBS = [
  'run',
  'lock',
  'read',
  'release',
  'prepare',
  'commit',
  'abort',
  'ask',
  'forget',
  'sync',
  'redo',
  'hello',
] as const;

interface Payload {
  /** Commands or replies, back to back. */
  readonly body?: Buffer | undefined;
  /** A RESP array: the copies of lent keys, or from a home each shard and the commands that go back to it. */
  readonly copies?: Buffer | undefined;
}

export interface Request extends Payload {
  readonly verb: (typeof VERBS)[number];
  readonly id: string;
  /** Names the participant, which is the shard that has this slot. */
  readonly slot: number;
  readonly cluster: string | null;
  /** The epoch of the sender's slots. */
  readonly epoch: number;
  readonly part?: Part | undefined;
  /** Takes the place of `part` for `run`. */
  readonly direct?: DirectPart | undefined;
  readonly mayWait?: boolean | undefined;
  /** With `mayWait`, set if it must not wait for a stale lock, because others would wait with it. */
  readonly skipsStuck?: boolean | undefined;
  /** `ask` is answered, and `forget` takes effect, only once the record is on disk. */
  readonly needsSync?: boolean | undefined;
  /** With `commit`, the instant of the transaction. */
  readonly atMs?: number | undefined;
  /** With `commit`, or a home's `prepare`: the other shards' parts. See `redo.ts`. */
  readonly redo?: Buffer | undefined;
  /** Set if the request depends on an earlier `lock`. */
  readonly needsLock?: boolean | undefined;
  readonly mayRefuse?: boolean | undefined;
  /** The participant that asks, which gets a home's commands for it. */
  readonly asker?: number | undefined;
}

export type Call = Omit<Request, 'cluster' | 'epoch'>;

/** Returns a request with every field, so that all have the same hidden class. */
export function createRequest(
  call: Call,
  { cluster, epoch }: Pick<Request, 'cluster' | 'epoch'>,
  { body, copies, redo }: Pick<Request, (typeof PAYLOADS)[number]> = call,
): Required<Request> {
  const { verb, id, slot, part, direct, mayWait, skipsStuck, needsSync, atMs } = call;
  const { needsLock, mayRefuse, asker } = call;
  // oxfmt-ignore
  return {
    verb, id, slot, cluster, epoch, part, direct, mayWait, skipsStuck, needsSync, atMs,
    needsLock, mayRefuse, asker, body, copies, redo,
  };
}

/**
 * Apart from the states, these say that the request has had no effect:
 *
 * - `busy`: `key` is locked. With `isStuck`, that may last.
 * - `later`: the shard cannot serve now. `error` is the reply if that lasts.
 * - `moved`: the proxy `address` has the slots. `spread`: no one server has them all.
 * - `large`: the lent keys have `size` bytes, and `key` is the largest.
 * - `rejected`: the proxy or its server has refused the commands with `error`.
 *
 * After `unknown`, the request may have had its effect.
 */
export type Status =
  | 'done'
  | 'prepared'
  | 'committed'
  | 'aborted'
  | 'refused'
  | 'busy'
  | 'later'
  | 'moved'
  | 'spread'
  | 'large'
  | 'rejected'
  | 'unknown';

export interface Response extends Payload {
  readonly status: Status;
  /** An error reply, as Latin-1. */
  readonly error?: string | undefined;
  /** With `done`, a key that had to be waited for. */
  readonly key?: string | undefined;
  readonly address?: NodeAddress;
  readonly size?: number;
  readonly dumpVersion?: number;
  readonly isStuck?: boolean | undefined;
  /** The server's time at the step, and the time at which the first of its keys expires. */
  readonly atMs?: number | undefined;
  readonly expiresAtMs?: number | undefined;
  /** The LFU counter of each lent key. */
  readonly frequencies?: readonly number[] | undefined;
  /** From a shard's store: see `Part.found`. */
  readonly found?: readonly string[] | undefined;
  /** The keys that could expire or be evicted before the part runs, and are too large to be saved, or gone already. */
  readonly unsaved?: readonly string[] | undefined;
  readonly hasSavedKeys?: boolean | undefined;
  /** True if the server's policy lets it evict the record. */
  readonly mayBeEvicted?: boolean | undefined;
  /** With `committed`, set if the shard has no record that shows it. */
  readonly isMissing?: boolean | undefined;
  /** From a server with an AOF. See `redo.ts`. */
  readonly stamp?: string | undefined;
}

export const DONE: Response = { status: 'done' };
export const LATER: Response = { status: 'later' };

export function failWith(status: Status, error: Buffer): Response {
  return { status, error: error.toString('latin1') };
}

/** Checks whether the proxy does not know the request's verb. */
export function isFromEarlierRelease({ error }: Response): boolean {
  return error === REPLY_INVALID_REQUEST.toString('latin1');
}

type Message = (Request | Response) & Pick<Request, 'redo'>;
export type Writable<T> = { -readonly [Field in keyof T]: T[Field] };
const NO_PAYLOADS = { body: undefined, copies: undefined, redo: undefined };
const PAYLOADS = ['body', 'copies', 'redo'] as const;

/** Encodes a batch as an array, after the words in `head`. */
export function encodeMessages(head: readonly string[], messages: readonly Message[]): Buffer {
  const [only] = messages;
  if (only !== undefined && messages.length === 1) return encodeOne(head, only);
  const sizes: number[] = [];
  const header: object[] = [sizes];
  const payloads: Buffer[] = [];
  for (const message of messages) {
    const { body, copies, redo } = message;
    sizes.push(body?.length ?? 0, copies?.length ?? 0, redo?.length ?? 0);
    if (body?.length) payloads.push(body);
    if (copies?.length) payloads.push(copies);
    if (redo?.length) payloads.push(redo);
    header.push(toHeader(message));
  }
  return encodeCommand([...head, JSON.stringify(header), joinBuffers(payloads), EMPTY]);
}

function toHeader(message: Message): Message {
  if ((message.body ?? message.copies ?? message.redo) === undefined) return message;
  if ('verb' in message) return createRequest(message, message, NO_PAYLOADS);
  const { body: _body, copies: _copies, ...header } = message;
  return header;
}

function encodeOne(head: readonly string[], message: Message): Buffer {
  const { body = EMPTY, copies = EMPTY } = message;
  const redo = message.redo?.length ? message.redo : null;
  const fields = redo === null ? toHeader(message) : { ...toHeader(message), redo: redo.length };
  const last = redo === null ? copies : Buffer.concat([copies, REDO_SEPARATOR, redo]);
  return encodeCommand([...head, JSON.stringify(fields), body, last]);
}

interface Messages {
  readonly request: Request;
  readonly response: Response;
}

/** Decodes the last three elements of a message. Only proxies and administrators can send one. */
export function decodeMessages<Kind extends keyof Messages>(
  _kind: Kind,
  elements: readonly Buffer[],
): Messages[Kind][] {
  const [header = EMPTY, body = EMPTY, last = EMPTY] = elements.slice(-3);
  type Decoded = Messages[Kind] & Writable<Pick<Request, (typeof PAYLOADS)[number]>>;
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the receiver checks the verb and the slots
  const fields = JSON.parse(header.toString()) as Decoded | [number[], ...Decoded[]];
  if (!Array.isArray(fields)) {
    if (!('redo' in fields)) return [Object.assign(fields, { body, copies: last })];
    const start = last.length - Number(fields.redo);
    const copies = last.subarray(0, start - REDO_SEPARATOR.length);
    return [Object.assign(fields, { body, copies, redo: last.subarray(start) })];
  }
  const [sizes, ...messages] = fields;
  let at = 0;
  sizes.forEach((size, i) => {
    if (size === 0) return;
    const message = requireDefined(messages[Math.floor(i / PAYLOADS.length)]);
    message[requireDefined(PAYLOADS[i % PAYLOADS.length])] = body.subarray(at, (at += size));
  });
  if (at !== body.length) throw new RangeError('the sizes of a batch do not add up');
  return messages;
}

/** Like `Buffer.concat`, but it does not copy a single buffer. */
export function joinBuffers(buffers: readonly Buffer[]): Buffer {
  return buffers.length > 1 ? Buffer.concat(buffers) : (buffers[0] ?? EMPTY);
}

/** Returns views of the replies or commands that lie back to back in `bytes`. */
export function splitReplies(bytes: Buffer): Buffer[] {
  const replies: Buffer[] = [];
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = scanReply(bytes, start, bytes.length);
    if (end < 0) throw new RangeError('incomplete reply or command');
    replies.push(end - start === bytes.length ? bytes : bytes.subarray(start, end));
  }
  return replies;
}

export function splitBulks(array: Buffer): Buffer[] {
  return splitElements(array).map(getBulkPayload);
}

/** Parses the arguments after `UMCTL COMMIT`. */
export function parseRequests(args: readonly Buffer[]): Request[] | null {
  try {
    const requests = args.length === 4 ? decodeMessages('request', args) : [];
    const isValid = requests.length > 0 && requests.every(({ verb }) => VERBS.includes(verb));
    return isValid ? requests.map((request) => createRequest(request, request)) : null;
  } catch {
    return null;
  }
}
