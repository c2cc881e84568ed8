// Reads across shards without locks. The parts go out at once, and show one instant if each one's keys are older than the
// whole read. The reads of one turn share a message to each shard, but each succeeds or fails by itself.
//
// A read that finds some keys but not others may have seen one before they expired, and another after. So the shards
// must measure that too. For MGET and EXISTS, whose replies show this, they do so only while such reads are common.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, findKeys, KeyPositions } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import type { Block } from '../../protocol/block-pool.ts';
import { CommandSplitter, ReplyMerger, type SplitRoutes } from '../../protocol/command-splitter.ts';
import { getSplitRule } from '../../protocol/split-command.ts';
import type { AtomicCommand } from '../../request/atomic.ts';
import type { ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { getShards, isLocal } from '../../routing/slot-shards.ts';
import { isAgedRead, pickConnection, readAged, type ReadSession } from './aged-read.ts';
import { exchange } from './exchange.ts';
import { EMPTY } from './messages.ts';
import type { Operation } from './operation.ts';
import { needsHome } from './plan.ts';
import { TRANSIENT } from './server-calls.ts';

const ARRAY_MARKER = 0x2a;
const CR = 0x0d;
const LF = 0x0a;
const MINUS = 0x2d;
/** A message takes no further parts beyond this size. */
const MESSAGE_BYTES_MAX = 65_536;
/** The number of reads that measure after the last one that had to. */
const MEASURING_READS = 100;
let measuringCount = 0;
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const keys = new KeyPositions();
const splitter = new CommandSplitter();

/**
 * The reply to each command, or why they must be read under locks. `changing`: a key is locked, has just been written or
 * is about to expire, or a command has failed. `unavailable`: a shard has not answered.
 */
export type SnapshotResult = readonly Buffer[] | 'changing' | 'unavailable';

/** Checks whether an operation can be tried without locks. */
export function mayReadSnapshot(context: ProxyContext, operation: Operation): boolean {
  const { isRead, commands, watched, inputs } = operation;
  if (!isRead || commands.length === 0 || (watched ?? inputs) !== null || !hasReadQueue(context))
    return false;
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
class Message {
  readonly slot: number;
  readonly session: ReadSession;
  measuresExpiry = false;
  size = 0;
  readonly parts: Part[] = [];

  constructor(slot: number, session: ReadSession) {
    this.slot = slot;
    this.session = session;
  }
}

/** One shard's share of a command in `bytes[start, end)`, and later its reply. */
interface Part {
  readonly snapshot: Snapshot;
  bytes: Buffer;
  start: number;
  end: number;
}

/** The reads of one turn. */
export class ReadRound {
  readonly #context: ProxyContext;
  readonly #routes: SplitRoutes;
  readonly #startUs = readMicroseconds();
  readonly #messages: Message[] = [];
  /** The last message for each shard, protocol and database. */
  readonly #open = new Map<number, Message>();
  readonly #blocks: Block[] = [];

  /** @param context That of the standalone port. */
  constructor(context: ProxyContext) {
    const { table, placement } = context;
    this.#context = context;
    this.#routes = { slots: getShards(table), placement, isSingleSlot: () => false };
  }

  // Cold path: once per client and turn.
  /** Reads the commands of operations that pass `mayReadSnapshot` at one instant, once `send` is called. */
  add(session: ReadSession, commands: readonly AtomicCommand[]): Promise<SnapshotResult> {
    return new Promise((resolve) => {
      const snapshot = new Snapshot(this.#context, session, commands, this.#startUs, resolve);
      for (const command of commands) this.#addCommand(snapshot, command);
    });
  }

  #addCommand(snapshot: Snapshot, { id, bytes, slots, divides }: AtomicCommand): void {
    const routes = this.#routes;
    // The keys of another database are on one shard, whatever their names are.
    if (divides && snapshot.session.database === 0) {
      scanner.scan(bytes, 0, bytes.length);
      findKeys(id, bytes, scanner, keys);
      const merger = new ReplyMerger(getSplitRule(id, bytes, scanner)!, keys.count);
      return this.#split(snapshot, bytes, merger);
    }
    this.#addPart(routes.slots[slots[0]!]!, { snapshot, bytes, start: 0, end: bytes.length });
    snapshot.endCommand(null);
  }

  #split(snapshot: Snapshot, command: Buffer, merger: ReplyMerger): void {
    const { blocks } = this.#context.loop.arena;
    const block = splitter.split(command, scanner, keys, this.#routes, merger, blocks);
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
      this.#messages.push((message = new Message(shard, session)));
      this.#open.set(kind, message);
    }
    message.measuresExpiry ||= measuresExpiry;
    message.size += part.end - part.start;
    message.parts.push(part);
    parts.push(part);
  }

  // Cold path: once per turn.
  send(): void {
    const { blocks } = this.#context.loop.arena;
    for (const message of this.#messages) {
      const block = blocks.acquire(message.size);
      for (const { bytes, start, end } of message.parts) block.append(bytes, start, end);
      this.#ask(message, block).then(
        (reply) => distribute(message.parts, reply),
        () => distribute(message.parts, null),
      );
      blocks.release(block);
    }
    for (const block of this.#blocks) blocks.release(block);
  }

  // Cold path: once per shard and turn.
  async #ask({ slot, session, measuresExpiry }: Message, block: Block): Promise<Buffer | null> {
    const context = this.#context;
    const target = context.table.slots[slot] ?? -1;
    if (isLocal(context.table, target))
      return await readAged(context, session, block, measuresExpiry);
    const group = context.groups[target];
    if (group === undefined) return null;
    const commands = block.bytes.subarray(block.start, block.end);
    const request = ['UMCTL', 'READ', commands, ...(measuresExpiry ? ['EXPIRY'] : [])];
    const connection = pickConnection(group, group.getQueue(slot, true), session);
    const replies = await exchange(context, connection, [encodeCommand(request)]);
    return Array.isArray(replies) ? (replies[0] ?? null) : null;
  }
}

/** Gives each part its age and its reply, which the array `reply` has in turns. */
function distribute(parts: readonly Part[], reply: Buffer | null): void {
  const bytes = reply?.[0] === ARRAY_MARKER ? reply : EMPTY;
  let at = bytes.indexOf(LF) + 1;
  for (const part of parts) {
    let ageUs = -1;
    if (at > 0 && at < bytes.length) {
      for (ageUs = 0; bytes[++at] !== CR;) ageUs = 10 * ageUs + bytes[at]! - 0x30;
      part.bytes = bytes;
      part.start = at + 2;
      part.end = at = scanReply(bytes, at + 2, bytes.length);
    }
    part.snapshot.onPart(part, ageUs);
  }
}

/** Commands that must show one instant. */
class Snapshot {
  readonly session: ReadSession;
  readonly measuresExpiry: boolean;
  readonly parts: Part[] = [];
  readonly #context: ProxyContext;
  readonly #commands: readonly AtomicCommand[];
  readonly #startUs: number;
  readonly #resolve: (result: SnapshotResult | Promise<SnapshotResult>) => void;
  /** For each command: what merges its replies if it has been split, and the end of its parts. */
  readonly #mergers: (ReplyMerger | null)[] = [];
  readonly #partEnds: number[] = [];
  #answeredCount = 0;
  #ageUs = Infinity;

  constructor(
    context: ProxyContext,
    session: ReadSession,
    commands: readonly AtomicCommand[],
    startUs: number,
    resolve: (result: SnapshotResult | Promise<SnapshotResult>) => void,
  ) {
    const showsMisses = ({ id }: AtomicCommand): boolean =>
      id === COMMAND_ID.MGET || id === COMMAND_ID.EXISTS;
    this.session = session;
    this.measuresExpiry =
      measuringCount > 0 || session.database !== 0 || !commands.every(showsMisses);
    this.#context = context;
    this.#commands = commands;
    this.#startUs = startUs;
    this.#resolve = resolve;
  }

  endCommand(merger: ReplyMerger | null): void {
    this.#mergers.push(merger);
    this.#partEnds.push(this.parts.length);
  }

  /** @param ageUs Negative if the part has no reply. */
  onPart({ bytes, start, end }: Part, ageUs: number): void {
    if (ageUs < 0) return this.#resolve('unavailable');
    // The read under locks says what the error means for the command as a whole.
    if (bytes[start] === MINUS)
      return this.#resolve(
        TRANSIENT.test(bytes.toString('latin1', start, end)) ? 'unavailable' : 'changing',
      );
    this.#ageUs = Math.min(this.#ageUs, ageUs);
    if (++this.#answeredCount < this.parts.length) return;
    const elapsedUs = (readMicroseconds() - this.#startUs) | 0;
    this.#resolve(this.parts.length > 1 && this.#ageUs <= elapsedUs ? 'changing' : this.#merge());
  }

  #merge(): SnapshotResult | Promise<SnapshotResult> {
    let [foundCount, keyCount, first] = [0, 0, 0];
    const replies: Buffer[] = [];
    for (let i = 0; i < this.#mergers.length; i++) {
      const merger = this.#mergers[i]!;
      replies.push(this.#mergeCommand(merger, first, (first = this.#partEnds[i]!)));
      foundCount += merger?.foundCount ?? 0;
      keyCount += merger?.positions.length ?? 0;
    }
    const isMixed = this.parts.length > 1 && foundCount > 0 && foundCount < keyCount;
    measuringCount = isMixed ? MEASURING_READS : Math.max(0, measuringCount - 1);
    if (!isMixed || this.measuresExpiry) return replies;
    const round = new ReadRound(this.#context);
    const again = round.add(this.session, this.#commands);
    round.send();
    return again;
  }

  #mergeCommand(merger: ReplyMerger | null, first: number, last: number): Buffer {
    const { parts } = this;
    if (merger === null)
      return parts[first]!.bytes.subarray(parts[first]!.start, parts[first]!.end);
    const { blocks } = this.#context.loop.arena;
    let size = 0;
    for (let i = first; i < last; i++) size += parts[i]!.end - parts[i]!.start;
    const replies = blocks.acquire(size);
    for (let i = first; i < last; i++)
      replies.append(parts[i]!.bytes, parts[i]!.start, parts[i]!.end);
    const merged = merger.merge(replies.bytes, replies.start, replies.end, blocks);
    const view = merged.bytes.subarray(merged.start, merged.end);
    const reply = merged.sizeIndex < 0 ? view : Buffer.from(view);
    blocks.release(replies);
    blocks.release(merged);
    return reply;
  }
}
