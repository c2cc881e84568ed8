// A shard's side of a read without locks. Its reply comes with an age: for how long none of its keys had been written
// when the reply arrived. Another proxy asks with `UMCTL READ command`, and gets the age and the reply as an array, or
// 0 if this one cannot run the command now. With the further argument `EXPIRY`, the age is at most the time until one of the
// keys expires.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, lookupCommand } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { NEVER_RESENT, sendOnce } from '../../backend/reply-text.ts';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import { DEFAULT_BINDING, getBinding } from '../../protocol/binding.ts';
import { type Block, type BlockPool, LINE_BYTES_MAX } from '../../protocol/block-pool.ts';
import type { ReplyBudget } from '../../protocol/buffered-reply.ts';
import { createReplyBudget } from '../../request/buffering-sink.ts';
import type { Progress, ReservedReply, Span } from '../../request/client.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { encodeExpiryProbe, readLifeUs } from './expiry-probe.ts';
import type { DirectPart } from './messages.ts';
import { findLocalServer } from './shard-map.ts';

const ARRAY_MARKER = 0x2a;
const INTEGER_MARKER = 0x3a;
const MINUS = 0x2d;
const REPLY_DECLINED = Buffer.from(':0\r\n');
const AGE_US_MAX = 2 ** 30 - 1;
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

export function isAgedRead(id: number): boolean {
  return id === COMMAND_ID.MGET || id === COMMAND_ID.EXISTS;
}

/** Returns the age of keys in a slot of `group`. Writes leave no marks with `async`, or once the slot has another master. */
export function measureAgeUs(
  context: ProxyContext,
  group: BackendGroup,
  slot: number,
  hashes: readonly number[],
  nowUs: number = readMicroseconds(),
): number {
  if (!hasReadQueue(context) || findLocalServer(context, slot) !== group) return 0;
  const { marks } = group.gate!.unconfirmed;
  let ageUs = AGE_US_MAX;
  for (let i = 0; i < hashes.length; i++)
    ageUs = Math.min(ageUs, marks.measureAgeUs(hashes[i]!, nowUs));
  return ageUs;
}

/** Returns a connection that clients share, for commands that follow no others. */
export function pickConnection(
  group: BackendGroup,
  queue: number,
  { protocol, database }: Pick<DirectPart, 'protocol' | 'database'>,
): BackendConnection {
  const binding = database === 0 ? DEFAULT_BINDING : getBinding(database);
  const first = group.connection(protocol, 0, binding, queue);
  if (!first.reader.isCongested && !first.hasFailedToConnect) return first;
  const index = group.findBetterIndex(protocol, 0, binding, queue);
  return group.connection(protocol, index, binding, queue);
}

/** Sends one read, and collects its reply in pooled memory. It is never resent. */
export abstract class AgedRead implements ReplySink {
  readonly owner = NEVER_RESENT;
  protected readonly client: Client;
  protected readonly blocks: BlockPool;
  protected readonly budget: ReplyBudget;
  /** The size of the reply so far. */
  size = 0;
  measuresExpiry = false;
  #lifeUs = AGE_US_MAX;
  #first: Block | null = null;
  #last: Block | null = null;
  /** For a local server: it, one of the slots, and the hashes of the keys. */
  #group: BackendGroup | null = null;
  #slot = 0;
  #hashes: number[] | null = null;

  constructor(client: Client, budget: ReplyBudget) {
    this.client = client;
    this.blocks = client.context.loop.arena.blocks;
    this.budget = budget;
  }

  /** Called once, with `false` if the reply is lost, an error or too large. */
  protected abstract onEnd(hasReply: boolean): void;

  /** Returns `false`, and sends nothing, if the slot that stands for the keys is not local, or a key is locked. */
  sendToServer(slot: number, bytes: Buffer, start: number, end: number): boolean {
    const { context, session } = this.client;
    const { keyLocks } = context.loop;
    const group = findLocalServer(context, slot);
    if (!group?.gate) return false;
    scanner.scan(bytes, start, end);
    const { argc, argStart, argEnd } = scanner;
    const { marks } = group.gate.unconfirmed;
    const hashes: number[] = [];
    for (let i = 1; i < argc; i++) {
      const hash = marks.hash(bytes, argStart[i]!, argEnd[i]!);
      if (keyLocks.hasAny && keyLocks.mayForbid(marks, hash)) return false;
      hashes.push(hash);
    }
    this.#group = group;
    this.#slot = slot;
    this.#hashes = hashes;
    if (this.measuresExpiry) {
      const keys: string[] = [];
      for (let i = 1; i < argc; i++) keys.push(bytes.toString('latin1', argStart[i], argEnd[i]));
      this.#probe(
        pickConnection(group, group.getQueue(slot, hasReadQueue(context)), session),
        keys,
      );
    }
    return this.send(group, slot, bytes, start, end);
  }

  // Cold path: only while reads find some keys but not others.
  /** Its reply precedes that of the read. */
  #probe(connection: BackendConnection, keys: readonly string[]): void {
    this.#lifeUs = 0;
    sendOnce(connection, encodeExpiryProbe(keys), (text) => {
      if (text !== null) this.#lifeUs = readLifeUs(Buffer.from(`${text}\r\n`, 'latin1'));
    });
  }

  /** Returns `false` if the backend has been unreachable for too long. */
  send(group: BackendGroup, slot: number, bytes: Buffer, start: number, end: number): boolean {
    const { context, session } = this.client;
    const connection = pickConnection(group, group.getQueue(slot, hasReadQueue(context)), session);
    // The reply is not merged with others, and the command runs no Lua.
    return connection.request(this, 1, false, bytes, start, end, false);
  }

  /** For a read at a local server, at any time after its reply has arrived. */
  measureAgeUs(nowUs: number): number {
    const ageUs = measureAgeUs(this.client.context, this.#group!, this.#slot, this.#hashes!, nowUs);
    return Math.min(ageUs, this.#lifeUs);
  }

  onReplyBytes(_: unknown, bytes: Buffer, start: number, end: number, completed: number): void {
    this.size += end - start;
    const fits = this.budget.reserve(end - start);
    if (fits) {
      const block = this.blocks.copy(bytes, start, end);
      if (this.#last === null) this.#first = block;
      else this.#last.next = block;
      this.#last = block;
    } else this.moveReply(null);
    if (completed > 0) this.onEnd(fits && this.#first!.bytes[this.#first!.start] !== MINUS);
  }

  onReplyLoss(): void {
    this.onEnd(false);
  }

  discardPartialReply(): void {
    this.moveReply(null);
  }

  /** Appends the reply to `target`, or drops it. */
  moveReply(target: Block | null): void {
    for (let block = this.#first; block !== null; block = this.#first) {
      this.#first = block.next;
      target?.append(block.bytes, block.start, block.end);
      this.blocks.release(block);
    }
    this.#last = null;
  }
}

class PeerRead extends AgedRead {
  readonly #reserved: ReservedReply;

  constructor(client: Client) {
    super(client, createReplyBudget(client.context));
    this.#reserved = client.reserveReply();
  }

  onEnd(hasReply: boolean): void {
    this.budget.end();
    const reply = hasReply ? this.blocks.acquire(2 * LINE_BYTES_MAX + this.size) : null;
    reply?.appendLine(ARRAY_MARKER, 2);
    reply?.appendLine(INTEGER_MARKER, this.measureAgeUs(readMicroseconds()));
    this.moveReply(reply);
    this.#reserved.fill(reply ?? REPLY_DECLINED);
  }
}

/** Returns a slot of the backend that has all keys of a command, or -1 if none has, or it is no such read. */
function findReadSlot(
  { slots, placement }: ProxyContext,
  bytes: Buffer,
  start: number,
  end: number,
): number {
  if (scanner.scan(bytes, start, end) !== end || scanner.argc < 2 || scanner.isInline) return -1;
  const { argc, argStart, argEnd } = scanner;
  if (!isAgedRead(lookupCommand(bytes, argStart[0]!, argEnd[0]!))) return -1;
  const slot = placement.getSlot(bytes, argStart[1]!, argEnd[1]!);
  for (let i = 2; i < argc; i++)
    if (slots[placement.getSlot(bytes, argStart[i]!, argEnd[i]!)] !== slots[slot]) return -1;
  return slot;
}

/** Handles `UMCTL READ command`. */
export function handlePeerRead(client: Client, frame: RequestScanner, { bytes }: Span): Progress {
  const start = frame.argStart[2]!;
  const end = frame.argEnd[2]!;
  const slot =
    frame.argc === 3 || frame.argc === 4 ? findReadSlot(client.context, bytes, start, end) : -1;
  const read = new PeerRead(client);
  read.measuresExpiry = frame.argc === 4;
  if (slot < 0 || !read.sendToServer(slot, bytes, start, end)) read.onEnd(false);
  return 'done';
}
