// A shard's side of reads without locks. Each reply comes with an age: for how long none of its keys had been written
// when it arrived.
//
// Another proxy asks with `UMCTL READ commands`, and gets an array with the age and the reply of each, or 0 if this one
// cannot run them now. With the further argument `EXPIRY`, an age is at most the time until one of the keys expires.
import { Buffer } from 'node:buffer';
import {
  COMMAND_FLAG,
  hasFlag,
  isScript,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import { DEFAULT_BINDING, getBinding } from '../../protocol/binding.ts';
import { Block, LINE_BYTES_MAX } from '../../protocol/block-pool.ts';
import { errorReply } from '../../protocol/replies.ts';
import { PTTL, readTtlMs } from '../../protocol/ttl-probe.ts';
import type { Progress, ReservedReply, Span } from '../../request/client.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { type Exchanged, type ExchangeReader, startExchange } from './exchange.ts';
import { type DirectPart, EMPTY } from './messages.ts';
import { findLocalServer } from './shard-map.ts';

const ARRAY_MARKER = 0x2a;
const INTEGER_MARKER = 0x3a;
const REPLY_DECLINED = Buffer.from(':0\r\n');
/** Takes the place of the reply to a command that cannot run here now. */
const REPLY_SKIPPED = errorReply('TRYAGAIN');
export const AGE_US_MAX = 2 ** 30 - 1;
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const positions = new KeyPositions();

export type ReadSession = Pick<DirectPart, 'protocol' | 'database'>;

export interface AgedReader {
  /** Takes the array of ages and replies, or `null` if there are none. */
  onAgedReplies(reply: Buffer | null): void;
}

/** Checks whether a command with keys can be read without locks. */
export function isAgedRead(id: number): boolean {
  return id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY) && !isScript(id);
}

/** Returns a connection that clients share, for commands that follow no others. */
export function pickConnection(
  group: BackendGroup,
  queue: number,
  { protocol, database }: ReadSession,
): BackendConnection {
  const binding = database === 0 ? DEFAULT_BINDING : getBinding(database);
  const first = group.connection(protocol, 0, binding, queue);
  if (!first.reader.isCongested && !first.hasFailedToConnect) return first;
  const index = group.findBetterIndex(protocol, 0, binding, queue);
  return group.connection(protocol, index, binding, queue);
}

/** The reads for one local server. */
class AgedReads implements ExchangeReader {
  group: BackendGroup | undefined;
  /** For each command: one of its slots, or -1 if it is skipped, and the end of its keys in `hashes`. */
  readonly slots: number[] = [];
  readonly keyEnds: number[] = [];
  readonly hashes: number[] = [];
  readonly #context: ProxyContext;
  readonly #database: number;
  /** True if each reply follows the TTLs of its keys. */
  readonly #hasProbes: boolean;
  readonly #reader: AgedReader;

  constructor(context: ProxyContext, database: number, hasProbes: boolean, reader: AgedReader) {
    this.#hasProbes = hasProbes;
    this.#reader = reader;
    this.#context = context;
    this.#database = database;
  }

  /** Adds the scanned command. Returns `false` if it is skipped, because a key is elsewhere or may be locked. */
  add(bytes: Buffer): boolean {
    const { hashes } = this;
    const { length } = hashes;
    const slot = this.#addKeys(bytes);
    if (slot < 0) hashes.length = length;
    this.slots.push(slot);
    this.keyEnds.push(hashes.length);
    return slot >= 0;
  }

  #addKeys(bytes: Buffer): number {
    const context = this.#context;
    const { keyLocks } = context.loop;
    const id = resolveCommand(bytes, scanner);
    if (!isAgedRead(id) || locateKeys(id, bytes, scanner, positions) <= 0) return -1;
    let slot = -1;
    for (let i = 0; i < positions.count; i++) {
      const index = positions.indexes[i]!;
      const start = scanner.argStart[index]!;
      const end = scanner.argEnd[index]!;
      slot = context.placement.getKeySlot(bytes, this.#database, start, end);
      const group = findLocalServer(context, slot);
      if (!group?.gate || group !== (this.group ??= group)) return -1;
      const { marks } = group.gate.unconfirmed;
      const hash = marks.hash(bytes, start, end);
      if (keyLocks.hasAny && keyLocks.mayForbid(marks, hash)) return -1;
      this.hashes.push(hash);
    }
    return slot;
  }

  onExchanged(replies: Exchanged<Buffer>): void {
    const { group } = this;
    this.#reader.onAgedReplies(
      group !== undefined && Buffer.isBuffer(replies) ? this.#encode(group, replies) : null,
    );
  }

  #encode(group: BackendGroup, replies: Buffer): Buffer {
    const context = this.#context;
    const { slots, keyEnds, hashes } = this;
    const { marks } = group.gate!.unconfirmed;
    const nowUs = readMicroseconds();
    // Writes leave no marks with `async`, or once the slot has another master.
    const hasMarks = hasReadQueue(context);
    const size = LINE_BYTES_MAX + slots.length * (LINE_BYTES_MAX + REPLY_SKIPPED.length);
    const out = new Block(Buffer.allocUnsafe(size + replies.length));
    out.appendLine(ARRAY_MARKER, 2 * slots.length);
    for (let i = 0, key = 0, at = 0; i < slots.length; i++) {
      const slot = slots[i]!;
      let ageUs = hasMarks && findLocalServer(context, slot) === group ? AGE_US_MAX : 0;
      for (; key < keyEnds[i]!; key++) {
        ageUs = Math.min(ageUs, marks.measureAgeUs(hashes[key]!, nowUs));
        if (!this.#hasProbes) continue;
        ageUs = Math.min(ageUs, readLifeUs(replies, at));
        at = scanReply(replies, at, replies.length);
      }
      out.appendLine(INTEGER_MARKER, ageUs);
      if (slot < 0) out.append(REPLY_SKIPPED, 0, REPLY_SKIPPED.length);
      else out.append(replies, at, (at = scanReply(replies, at, replies.length)));
    }
    return out.bytes.subarray(0, out.end);
  }
}

/** Returns for how long a key lives at least, given the reply to PTTL. A server counts whole milliseconds. */
function readLifeUs(bytes: Buffer, start: number): number {
  const lifeMs = readTtlMs(bytes, start);
  if (lifeMs < 0) return AGE_US_MAX;
  return Math.min(AGE_US_MAX, Math.max(0, lifeMs - 1) * 1000);
}

/** Appends a PTTL for each key of the scanned command. A key that the read finds was there before, or was written since. */
function appendProbes(out: Block, bytes: Buffer): void {
  for (let i = 0; i < positions.count; i++) {
    const index = positions.indexes[i]!;
    out.append(PTTL, 0, PTTL.length);
    out.append(bytes, scanner.argEnd[index - 1]! + 2, scanner.argEnd[index]! + 2);
  }
}

/** Runs the commands in a span at their local server, and never resends them. The span is not used after the call. */
export function readAged(
  context: ProxyContext,
  session: ReadSession,
  { bytes, start, end }: Span,
  measuresExpiry: boolean,
  reader: AgedReader,
): void {
  if (context.prefixPause.isSealed) return reader.onAgedReplies(null);
  const { blocks } = context.loop.arena;
  const reads = new AgedReads(context, session.database, measuresExpiry, reader);
  // The shortest key has six bytes.
  const out = blocks.acquire((end - start) * (measuresExpiry ? 2 + Math.ceil(PTTL.length / 6) : 1));
  let count = 0;
  let slot = -1;
  let at = start;
  for (let next = 0; at < end; at = next) {
    next = scanner.scan(bytes, at, end);
    if (next <= at || scanner.isInline) break;
    if (!reads.add(bytes)) continue;
    if (measuresExpiry) appendProbes(out, bytes);
    out.append(bytes, at, next);
    count += measuresExpiry ? positions.count + 1 : 1;
    slot = reads.slots.at(-1)!;
  }
  const { group } = reads;
  if (group === undefined || at < end) reader.onAgedReplies(null);
  // Each is skipped because of its keys, which says nothing about the server.
  else if (count === 0) reads.onExchanged(EMPTY);
  else {
    const connection = pickConnection(group, group.getQueue(slot, true), session);
    startExchange(context, connection, out, count, reads);
  }
  blocks.release(out);
}

class PeerRead implements AgedReader {
  readonly #client: Client;
  #reserved: ReservedReply | null = null;
  #hasReplied = false;

  constructor(client: Client) {
    this.#client = client;
  }

  /** A reserved reply must not be filled during the dispatch of its own command. */
  start(commands: Span, measuresExpiry: boolean): void {
    const client = this.#client;
    readAged(client.context, client.session, commands, measuresExpiry, this);
    if (!this.#hasReplied) this.#reserved = client.reserveReply();
  }

  onAgedReplies(reply: Buffer | null): void {
    this.#hasReplied = true;
    if (this.#reserved === null) this.#client.reply(reply ?? REPLY_DECLINED);
    else this.#reserved.fill(reply ?? REPLY_DECLINED);
  }
}

/** Handles `UMCTL READ commands`. */
export function handlePeerRead(client: Client, frame: RequestScanner, { bytes }: Span): Progress {
  const { argc, argStart, argEnd } = frame;
  if (argc !== 3 && argc !== 4) client.reply(REPLY_DECLINED);
  else new PeerRead(client).start({ bytes, start: argStart[2]!, end: argEnd[2]! }, argc === 4);
  return 'done';
}
