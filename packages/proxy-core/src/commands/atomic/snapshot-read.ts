// MGET and EXISTS across shards, for a client that waits for each reply. The parts go out at once and without locks,
// and show one instant if each one's keys are older than the whole read. Anything else is left to the commit protocol,
// which also batches the reads of clients that pipeline.
//
// A read that finds some keys but not others may have seen one before they expired, and another after. So it needs
// the shards to measure that too, which they do for as long as such reads are common.
import { Buffer } from 'node:buffer';
import type { RequestScanner } from '@undermoon/resp';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import { startCommandTimer, type TimedCall } from '../../forwarding/timed-call.ts';
import { type Block, LINE_BYTES_MAX } from '../../protocol/block-pool.ts';
import type { ReplyBudget } from '../../protocol/buffered-reply.ts';
import { CommandSplitter, ReplyMerger, type SplitRoutes } from '../../protocol/command-splitter.ts';
import { getSplitRule } from '../../protocol/split-command.ts';
import type { EarlierAttempt } from '../../request/atomic.ts';
import { createReplyBudget } from '../../request/buffering-sink.ts';
import type { ReservedReply, Span } from '../../request/client.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { failClient } from '../../request/fail-client.ts';
import { addToCounter, ATOMIC_COMMANDS } from '../../stats/loop-counters.ts';
import { AgedRead, isAgedRead } from './aged-read.ts';
import { describeCommand } from './operation.ts';
import { runAtomically } from './submit.ts';

const REQUEST_HEAD = Buffer.from('*3\r\n$5\r\nUMCTL\r\n$4\r\nREAD\r\n');
/** The length of `*2\r\n:`, which precedes the age in another proxy's reply. */
const AGE_OFFSET = 5;
const ARRAY_MARKER = 0x2a;
const BULK_MARKER = 0x24;
const CR = 0x0d;
const LF = 0x0a;
const MEASURING_HEAD = Buffer.from('*4\r\n$5\r\nUMCTL\r\n$4\r\nREAD\r\n');
const MEASURING_TAIL = Buffer.from('$6\r\nEXPIRY\r\n');
/** The number of reads that measure after the last one that had to. */
const MEASURING_READS = 100;
let measuringCount = 0;
const splitter = new CommandSplitter();

/** Gives each shard one part. */
class ShardRoutes implements SplitRoutes {
  readonly slots: Int16Array;
  readonly placement: ProxyContext['placement'];
  readonly #groups: ProxyContext['groups'];

  constructor({ slots, placement, groups }: ProxyContext) {
    this.placement = placement;
    this.slots = slots;
    this.#groups = groups;
  }

  isSingleSlot(): boolean {
    return false;
  }

  getShard(target: number, slot: number): number {
    return this.#groups[target]!.getShard(slot);
  }
}

/** Starts the command with the keys in `context.keys`, whose path is `commit`. Returns `false` if it is no such read. */
export function readSnapshot(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): boolean {
  const { context, session } = client;
  if (!isAgedRead(id) || !client.isAlone || client.tracking !== null || session.database !== 0)
    return false;
  const merger = new ReplyMerger(getSplitRule(id, span.bytes, scanner)!, context.keys.count);
  new SnapshotRead(client, span, merger, startCommandTimer(client, span, id)).start(scanner, span);
  return true;
}

class SnapshotRead {
  readonly budget: ReplyBudget;
  readonly #client: Client;
  readonly #merger: ReplyMerger;
  readonly #timed: TimedCall | null;
  readonly #command: Block;
  readonly #reserved: ReservedReply;
  readonly #parts: Part[] = [];
  readonly #startUs = readMicroseconds();
  readonly #startMs: number;
  readonly #measuresExpiry = measuringCount > 0;
  #pendingCount = 0;
  /** True once the commit protocol has taken over. */
  #isAbandoned = false;

  constructor(client: Client, span: Span, merger: ReplyMerger, timed: TimedCall | null) {
    const { loop } = client.context;
    this.budget = createReplyBudget(client.context);
    this.#client = client;
    this.#merger = merger;
    this.#timed = timed;
    this.#startMs = loop.runningMs;
    this.#command = loop.arena.blocks.copy(span.bytes, span.start, span.end);
    this.#reserved = client.reserveReply();
    // A later write must not run before a second attempt.
    client.holdInput();
  }

  start(scanner: RequestScanner, span: Span): void {
    const { context } = this.#client;
    const { blocks } = context.loop.arena;
    const by = context.splitBy!;
    const routes = new ShardRoutes(by);
    const block = splitter.split(span.bytes, scanner, context.keys, routes, this.#merger, blocks);
    let isSent = true;
    let { start } = block;
    for (let part = splitter.firstPart; part !== null && isSent; part = part.next) {
      const { target, slot, end } = part;
      const read = new Part(this.#client, this, target >= by.table.peerStart);
      read.measuresExpiry = this.#measuresExpiry;
      if (target < 0) isSent = false;
      else if (!read.isRemote) isSent = read.sendToServer(slot, block.bytes, start, end);
      else {
        const request = blocks.acquire(REQUEST_HEAD.length + 2 * LINE_BYTES_MAX + end - start);
        request.append(
          this.#measuresExpiry ? MEASURING_HEAD : REQUEST_HEAD,
          0,
          REQUEST_HEAD.length,
        );
        request.appendLine(BULK_MARKER, end - start);
        request.append(block.bytes, start, end);
        request.bytes[request.end++] = CR;
        request.bytes[request.end++] = LF;
        if (this.#measuresExpiry) request.append(MEASURING_TAIL, 0, MEASURING_TAIL.length);
        isSent = read.send(by.groups[target]!, slot, request.bytes, request.start, request.end);
        blocks.release(request);
      }
      if (isSent) this.#pendingCount = this.#parts.push(read);
      start = end;
    }
    blocks.release(block);
    if (!isSent) this.#abandon(false);
  }

  onPart(hasReply: boolean): void {
    this.#pendingCount--;
    if (this.#isAbandoned) this.#dropIfIdle();
    else if (!hasReply) this.#abandon(false);
    else if (this.#pendingCount > 0) return;
    else if (this.#parts.length === 1 || this.#isSnapshot()) this.#reply();
    else this.#abandon(true);
  }

  #isSnapshot(): boolean {
    const nowUs = readMicroseconds();
    const elapsedUs = (nowUs - this.#startUs) | 0;
    for (let i = 0; i < this.#parts.length; i++)
      if (this.#parts[i]!.measureAgeUs(nowUs) <= elapsedUs) return false;
    return true;
  }

  #reply(): void {
    const { loop, counters } = this.#client.context;
    const { blocks } = loop.arena;
    const parts = this.#parts;
    let size = 0;
    for (let i = 0; i < parts.length; i++) size += parts[i]!.size;
    const replies = blocks.acquire(size);
    for (let i = 0; i < parts.length; i++) parts[i]!.moveReply(replies);
    const merged = this.#merger.merge(replies.bytes, replies.start, replies.end, blocks);
    blocks.release(replies);
    const { foundCount, positions } = this.#merger;
    const isMixed = parts.length > 1 && foundCount > 0 && foundCount < positions.length;
    measuringCount = isMixed ? MEASURING_READS : Math.max(0, measuringCount - 1);
    if (isMixed && !this.#measuresExpiry) {
      blocks.release(merged);
      return this.#abandon(false);
    }
    blocks.release(this.#command);
    this.budget.end();
    this.#timed?.end();
    addToCounter(counters, ATOMIC_COMMANDS, 1);
    this.#reserved.fill(merged);
  }

  // Cold path: only after a write to one of the keys, or while a shard is unavailable.
  #abandon(needsLocks: boolean): void {
    const client = this.#client;
    const { bytes, start, end } = this.#command;
    const command = Buffer.from(bytes.subarray(start, end));
    this.#isAbandoned = true;
    client.context.loop.arena.blocks.release(this.#command);
    this.#dropIfIdle();
    void this.#commit(command, { needsLocks, startMs: this.#startMs });
  }

  // Cold path: only for `#abandon`.
  async #commit(command: Buffer, earlier: EarlierAttempt): Promise<void> {
    const client = this.#client;
    try {
      const [reply] = await runAtomically(client, [describeCommand(client, command)], earlier);
      this.#timed?.end();
      this.#reserved.fill(reply!);
    } catch (error) {
      failClient(client, error);
    }
  }

  #dropIfIdle(): void {
    if (this.#pendingCount > 0) return;
    for (const part of this.#parts) part.moveReply(null);
    this.budget.end();
  }
}

class Part extends AgedRead {
  readonly isRemote: boolean;
  readonly #read: SnapshotRead;
  /** The number of bytes of another proxy's reply that have been read in front of the command's, or -1 after them. */
  #headBytes: number;
  /** The age in that reply, or -1 if it has none. */
  #ageUs = 0;

  constructor(client: Client, read: SnapshotRead, isRemote: boolean) {
    super(client, read.budget);
    this.isRemote = isRemote;
    this.#read = read;
    this.#headBytes = isRemote ? 0 : -1;
  }

  override onReplyBytes(_: unknown, bytes: Buffer, from: number, end: number, count: number): void {
    let start = from;
    for (; this.#headBytes >= 0 && start < end; start++) {
      const byte = bytes[start]!;
      const at = this.#headBytes++;
      if (at === 0 && byte !== ARRAY_MARKER) this.#ageUs = this.#headBytes = -1;
      else if (at < AGE_OFFSET || byte === CR) continue;
      else if (byte === LF) this.#headBytes = -1;
      else this.#ageUs = 10 * this.#ageUs + byte - 0x30;
    }
    if (start < end) super.onReplyBytes(_, bytes, start, end, count);
  }

  override measureAgeUs(nowUs: number): number {
    return this.isRemote ? this.#ageUs : super.measureAgeUs(nowUs);
  }

  protected onEnd(hasReply: boolean): void {
    this.#read.onPart(hasReply && this.#ageUs >= 0);
  }
}
