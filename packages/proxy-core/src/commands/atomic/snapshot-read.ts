// Reads across shards without locks. The parts go out at once, and show one instant if each one's keys are older than the
// whole read. The reads of one turn share a message to each shard, but each succeeds or fails by itself.
//
// A read that finds some keys but not others may have seen one before they expired, and another after. So the shards
// must measure that too. For MGET and EXISTS, whose replies show this, they do so only while such reads are common.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, findKeys, KeyPositions } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import type { TurnFlush } from '../../event-loop/turn-flush.ts';
import type { ScannedCall } from '../../forwarding/wrap-call.ts';
import { type Block, LINE_BYTES_MAX } from '../../protocol/block-pool.ts';
import { CommandSplitter, ReplyMerger, type SplitRoutes } from '../../protocol/command-splitter.ts';
import { getSplitRule } from '../../protocol/split-command.ts';
import type { AtomicCommand, SnapshotFailure } from '../../request/atomic.ts';
import type { ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { getShards, isLocal } from '../../routing/slot-shards.ts';
import {
  AGE_US_MAX,
  type AgedReader,
  isAgedRead,
  pickConnection,
  readAged,
  type ReadSession,
} from './aged-read.ts';
import { type Exchanged, type ExchangeReader, startExchange } from './exchange.ts';
import { EMPTY } from './messages.ts';
import type { Operation } from './operation.ts';
import { needsHome } from './plan.ts';
import { TRANSIENT } from './server-calls.ts';

const ARRAY_MARKER = 0x2a;
const BULK_MARKER = 0x24;
const CR = 0x0d;
const LF = 0x0a;
const MINUS = 0x2d;
const READ_HEAD = Buffer.from('*3\r\n$5\r\nUMCTL\r\n$4\r\nREAD\r\n');
const READ_TAIL = Buffer.from('\r\n');
const MEASURING_HEAD = Buffer.from('*4\r\n$5\r\nUMCTL\r\n$4\r\nREAD\r\n');
const MEASURING_TAIL = Buffer.from('\r\n$6\r\nEXPIRY\r\n');
const FRAME_BYTES_MAX = MEASURING_HEAD.length + LINE_BYTES_MAX + MEASURING_TAIL.length;
/** A message takes no further parts beyond this size. */
const MESSAGE_BYTES_MAX = 65_536;
/** The number of reads that measure after the last one that had to. */
const MEASURING_READS = 100;
let measuringCount = 0;
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const keys = new KeyPositions();
const splitter = new CommandSplitter();

/**
 * The reply to each command, which the reader must release, or why there is none. `unmeasured`: it takes an attempt that
 * measures expiry.
 */
export type SnapshotResult<Reply = Block> = readonly Reply[] | SnapshotFailure | 'unmeasured';

export interface SnapshotReader {
  onSnapshot(result: SnapshotResult): void;
}

/** Checks whether an operation can be tried without locks. */
export function mayReadSnapshot(context: ProxyContext, operation: Operation): boolean {
  const { isRead, commands, watched, inputs, snapshotFailure } = operation;
  if (!isRead || commands.length === 0 || (watched ?? inputs ?? snapshotFailure) !== null)
    return false;
  if (!hasReadQueue(context)) return false;
  const shards = getShards(context.table);
  for (let i = 0; i < commands.length; i++) {
    const command = commands[i]!;
    const { id, keys: own, usesAnyKey } = command;
    if (!isAgedRead(id) || own.length === 0 || usesAnyKey || needsHome(command, shards))
      return false;
  }
  return true;
}

/** The parts for one shard. */
class Message implements AgedReader, ExchangeReader {
  readonly slot: number;
  readonly session: ReadSession;
  measuresExpiry = false;
  size = 0;
  readonly parts: Part[] = [];

  constructor(slot: number, session: ReadSession) {
    this.slot = slot;
    this.session = session;
  }

  send(context: ProxyContext): void {
    const { slot, session, measuresExpiry, parts, size } = this;
    const { table, groups, loop } = context;
    const target = table.slots[slot] ?? -1;
    const group = groups[target];
    if (group === undefined) return this.onAgedReplies(null);
    const isRemote = !isLocal(table, target);
    const out = loop.arena.blocks.acquire(size + FRAME_BYTES_MAX);
    if (isRemote) {
      out.append(measuresExpiry ? MEASURING_HEAD : READ_HEAD, 0, READ_HEAD.length);
      out.appendLine(BULK_MARKER, size);
    }
    for (let i = 0; i < parts.length; i++)
      out.append(parts[i]!.bytes, parts[i]!.start, parts[i]!.end);
    if (isRemote) {
      const tail = measuresExpiry ? MEASURING_TAIL : READ_TAIL;
      out.append(tail, 0, tail.length);
      const connection = pickConnection(group, group.getQueue(slot, true), session);
      startExchange(context, connection, out, 1, this);
    } else readAged(context, session, out, measuresExpiry, this);
    loop.arena.blocks.release(out);
  }

  onExchanged(replies: Exchanged<Buffer>): void {
    this.onAgedReplies(Buffer.isBuffer(replies) ? replies : null);
  }

  /** Gives each part its age and its reply, which the array has in turns. */
  onAgedReplies(reply: Buffer | null): void {
    const { parts } = this;
    const bytes = reply?.[0] === ARRAY_MARKER ? reply : EMPTY;
    let at = 0;
    while (at < bytes.length && bytes[at++] !== LF);
    for (let i = 0; i < parts.length; i++) {
      const part = parts[i]!;
      let ageUs = -1;
      if (at < bytes.length) {
        for (ageUs = 0; bytes[++at] !== CR;) ageUs = 10 * ageUs + bytes[at]! - 0x30;
        part.bytes = bytes;
        part.start = at + 2;
        part.end = at = scanReply(bytes, at + 2, bytes.length);
      }
      part.snapshot.onPart(part, ageUs);
    }
  }
}

/** One shard's share of a command in `bytes[start, end)`, and later its reply. */
interface Part {
  readonly snapshot: Snapshot;
  bytes: Buffer;
  start: number;
  end: number;
}

/** Collects the reads of each turn. */
export class SnapshotReads implements TurnFlush, SplitRoutes {
  slots: Int16Array = new Int16Array(0);
  readonly #context: ProxyContext;
  #messages: Message[] = [];
  /** The last message for each shard, protocol and database. */
  readonly #open = new Map<number, Message>();
  #blocks: Block[] = [];
  /** The time of the turn's first read. */
  #startUs = 0;

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext) {
    this.#context = context;
  }

  get placement(): SplitRoutes['placement'] {
    return this.#context.placement;
  }

  isSingleSlot(): boolean {
    return false;
  }

  #add(
    session: ReadSession,
    commands: readonly AtomicCommand[],
    mustMeasure: boolean,
    reader: SnapshotReader,
  ): void {
    let showsMisses = !mustMeasure && session.database === 0;
    for (let i = 0; i < commands.length; i++) showsMisses &&= isCounting(commands[i]!.id);
    const snapshot = this.#begin(session, showsMisses, reader);
    for (let i = 0; i < commands.length; i++) {
      const { id, bytes, slots, divides } = commands[i]!;
      // The keys of another database are on one shard, whatever their names are.
      if (divides && session.database === 0) {
        scanner.scan(bytes, 0, bytes.length);
        findKeys(id, bytes, scanner, keys);
        this.#split(snapshot, id, bytes, scanner, keys);
      } else {
        this.#addPart(this.slots[slots[0]!]!, { snapshot, bytes, start: 0, end: bytes.length });
        snapshot.endCommand(null);
      }
    }
  }

  /** Like `read`, for one scanned command in database 0 that divides. Its bytes are not used after the call. */
  addScanned(
    session: ReadSession,
    { id, span, scanner: frame }: ScannedCall,
    positions: KeyPositions,
    reader: SnapshotReader,
  ): void {
    this.#split(this.#begin(session, isCounting(id), reader), id, span.bytes, frame, positions);
  }

  // Cold path: once per batch of operations.
  /** Reads the commands of operations that pass `mayReadSnapshot` at one instant. */
  read(
    session: ReadSession,
    commands: readonly AtomicCommand[],
    mustMeasure: boolean,
  ): Promise<SnapshotResult<Buffer>> {
    const { blocks } = this.#context.loop.arena;
    const take = (block: Block): Buffer => {
      const view = block.bytes.subarray(block.start, block.end);
      const reply = block.sizeIndex < 0 ? view : Buffer.from(view);
      blocks.release(block);
      return reply;
    };
    return new Promise((resolve) =>
      this.#add(session, commands, mustMeasure, {
        onSnapshot: (result) => resolve(typeof result === 'string' ? result : result.map(take)),
      }),
    );
  }

  #begin(session: ReadSession, showsMisses: boolean, reader: SnapshotReader): Snapshot {
    const context = this.#context;
    const isFirst = this.#messages.length === 0;
    context.loop.requests.gather(isFirst ? this : null);
    if (isFirst) this.#startUs = readMicroseconds();
    const slots = getShards(context.table);
    // A slot names its shard only within one table.
    if (slots !== this.slots) this.#open.clear();
    this.slots = slots;
    const measuresExpiry = measuringCount > 0 || !showsMisses;
    return new Snapshot(context, session, measuresExpiry, this.#startUs, reader);
  }

  #split(
    snapshot: Snapshot,
    id: number,
    command: Buffer,
    frame: RequestScanner,
    positions: KeyPositions,
  ): void {
    const { blocks } = this.#context.loop.arena;
    const merger = new ReplyMerger(getSplitRule(id, command, frame)!, positions.count);
    const block = splitter.split(command, frame, positions, this, merger, blocks);
    this.#blocks.push(block);
    let { start } = block;
    for (let part = splitter.firstPart; part !== null; start = part.end, part = part.next)
      this.#addPart(part.target, { snapshot, bytes: block.bytes, start, end: part.end });
    snapshot.endCommand(merger);
  }

  #addPart(shard: number, part: Part): void {
    const { session, parts, measuresExpiry } = part.snapshot;
    const kind = 65_536 * (4 * session.database + session.protocol) + shard + 1;
    let message = this.#open.get(kind);
    if (message === undefined || message.size > MESSAGE_BYTES_MAX) {
      const { database, protocol } = session;
      this.#messages.push((message = new Message(shard, { database, protocol })));
      this.#open.set(kind, message);
    }
    message.measuresExpiry ||= measuresExpiry;
    message.size += part.end - part.start;
    message.parts.push(part);
    parts.push(part);
  }

  flushTurn(): void {
    const context = this.#context;
    const messages = this.#messages;
    const blocks = this.#blocks;
    // A reader that hears of a failure at once may add another read.
    this.#messages = [];
    this.#blocks = [];
    this.#open.clear();
    for (let i = 0; i < messages.length; i++) messages[i]!.send(context);
    for (let i = 0; i < blocks.length; i++) context.loop.arena.blocks.release(blocks[i]!);
  }
}

/** Checks whether the reply to a command shows how many of its keys were found. */
function isCounting(id: number): boolean {
  return id === COMMAND_ID.MGET || id === COMMAND_ID.EXISTS;
}

/** Commands that must show one instant. */
class Snapshot {
  readonly session: ReadSession;
  readonly measuresExpiry: boolean;
  readonly parts: Part[] = [];
  readonly #context: ProxyContext;
  readonly #startUs: number;
  /** `null` once it has its result. */
  #reader: SnapshotReader | null;
  /** For each command: what merges its replies if it has been split, and the end of its parts. */
  readonly #mergers: (ReplyMerger | null)[] = [];
  readonly #partEnds: number[] = [];
  #answeredCount = 0;
  #ageUs = AGE_US_MAX;

  constructor(
    context: ProxyContext,
    session: ReadSession,
    measuresExpiry: boolean,
    startUs: number,
    reader: SnapshotReader,
  ) {
    this.session = session;
    this.measuresExpiry = measuresExpiry;
    this.#context = context;
    this.#startUs = startUs;
    this.#reader = reader;
  }

  endCommand(merger: ReplyMerger | null): void {
    this.#mergers.push(merger);
    this.#partEnds.push(this.parts.length);
  }

  /** @param ageUs Negative if the part has no reply. */
  onPart({ bytes, start, end }: Part, ageUs: number): void {
    if (this.#reader === null) return;
    if (ageUs < 0) return this.#end('unavailable');
    // The read under locks says what the error means for the command as a whole.
    if (bytes[start] === MINUS)
      return this.#end(
        TRANSIENT.test(bytes.toString('latin1', start, end)) ? 'unavailable' : 'changing',
      );
    this.#ageUs = Math.min(this.#ageUs, ageUs);
    if (++this.#answeredCount < this.parts.length) return;
    const elapsedUs = (readMicroseconds() - this.#startUs) | 0;
    this.#end(this.parts.length > 1 && this.#ageUs <= elapsedUs ? 'changing' : this.#merge());
  }

  #end(result: SnapshotResult): void {
    const reader = this.#reader!;
    this.#reader = null;
    reader.onSnapshot(result);
  }

  #merge(): SnapshotResult {
    let foundCount = 0;
    let keyCount = 0;
    const replies: Block[] = [];
    for (let i = 0, first = 0; i < this.#mergers.length; i++) {
      const merger = this.#mergers[i]!;
      replies.push(this.#mergeCommand(merger, first, (first = this.#partEnds[i]!)));
      foundCount += merger?.foundCount ?? 0;
      keyCount += merger?.positions.length ?? 0;
    }
    const isMixed = this.parts.length > 1 && foundCount > 0 && foundCount < keyCount;
    measuringCount = isMixed ? MEASURING_READS : Math.max(0, measuringCount - 1);
    if (!isMixed || this.measuresExpiry) return replies;
    for (const reply of replies) this.#context.loop.arena.blocks.release(reply);
    return 'unmeasured';
  }

  #mergeCommand(merger: ReplyMerger | null, first: number, last: number): Block {
    const { parts } = this;
    const { blocks } = this.#context.loop.arena;
    let size = 0;
    for (let i = first; i < last; i++) size += parts[i]!.end - parts[i]!.start;
    const replies = blocks.acquire(size);
    for (let i = first; i < last; i++)
      replies.append(parts[i]!.bytes, parts[i]!.start, parts[i]!.end);
    if (merger === null) return replies;
    const merged = merger.merge(replies.bytes, replies.start, replies.end, blocks);
    blocks.release(replies);
    return merged;
  }
}
