// Queues a client's commands between MULTI and EXEC.
import { Buffer } from 'node:buffer';
import { SLOT_NONE } from '@undermoon/commands';
import { copyBytes } from '../protocol/block-pool.ts';
import type { Compression } from '../protocol/compressed-arguments.ts';
import type { KeysInReply } from '../protocol/namespaced-reply.ts';
import { packTransaction } from './packed-transaction.ts';
import type { MirrorKind } from '../protocol/binding.ts';
import { BUFFER_OVERHEAD_BYTES, copyToRetain } from '../protocol/retained-memory.ts';

export interface TransactionLimits {
  readonly bytesMax: number;
  readonly commandsMax: number;
}

/** Where the keys of a transaction may be: in one slot, as in Redis Cluster, or in any slots of one server. */
export type TransactionScope = 'slot' | 'shard';

/** A queued command that the proxy executes itself. */
export interface QueuedLocal {
  /** The position in the transaction. */
  readonly index: number;
  /** The command name and its arguments. */
  readonly args: readonly Buffer[];
  readonly reply: QueuedReply;
  /** Set if it completes the forwarded command at the same position, whose reply it replaces only with an error. */
  readonly isCompletion?: boolean;
}

/** The reply to return at EXEC, a function that produces it, or `null` to execute the built-in command. */
export type QueuedReply = Buffer | (() => Promise<Buffer>) | null;

/** A queued command that is forwarded to a server. */
export interface QueuedForwarded {
  readonly command: Buffer;
  readonly slots: readonly number[];
}

/** The channel of PUBLISH or SPUBLISH. */
export interface Destination {
  readonly channel: Buffer;
  readonly isSharded: boolean;
}

interface QueuedPublish extends Destination {
  /** The position in the transaction. */
  readonly index: number;
}

const INITIAL_BYTES = 256;
const NO_SLOTS: readonly number[] = [];
const STRING_OVERHEAD_BYTES = 48;

/**
 * An argument that is rarely read again. A short one is a Latin-1 string, which is much cheaper than a buffer of its
 * own.
 */
type StoredArgument = string | Buffer;

/** The commands queued between MULTI and EXEC. Forwarded commands are stored as raw RESP, local ones as arguments. */
export class Transaction {
  /** Number of queued commands. */
  count = 0;
  /** Number of queued commands that are forwarded to a server. */
  forwardedCount = 0;
  /** The error of the first command that could not be queued. If set, EXEC fails. */
  error: Buffer | null = null;
  /** Set once its servers have been asked whether they accept writes. */
  isProbed = false;
  /** The slot of the first key, or `SLOT_NONE` if there is no key yet. */
  slot: number = SLOT_NONE;
  readonly scope: TransactionScope;
  /** Set if another proxy sent the transaction as one request. Queued commands then get no individual replies. */
  readonly isPacked: boolean;
  /** Set if the keys may span several servers, each of which executes its part. */
  canBeSplit = false;
  /** Set if a queued command, such as FLUSHALL, has to run on all servers. */
  isForAll = false;
  /** The database of the last SELECT that was queued for the server, or `null` if there is none. */
  database: number | null = null;
  /** Set if FLUSHALL empties the other databases only after the transaction. */
  isFlushingLater = false;
  /** Set if the client watches keys in another slot, which a peer may have on another of its servers. */
  watchesOtherSlot = false;
  /** Set if a queued command may write, so that CLIENT PAUSE WRITE delays EXEC. */
  isWriting = false;
  /** Set if a queued command is not always cheap. See `session/pipeline-window.ts`. */
  mayBeSlow = false;
  /** Set if at least one command must run on a master. */
  needsMaster = false;
  /** The `PERMISSION` bits that the queued commands require. EXEC checks them again. */
  permissions = 0;
  /** Set if the user's rules changed after MULTI, so that EXEC has to check the queued commands again. */
  hasChangedRules = false;
  readonly locals: QueuedLocal[] = [];
  /**
   * The compression applied to the queued values, `null` if they are uncompressed, or `undefined` if no command has
   * values yet.
   */
  compression: Compression | null | undefined = undefined;
  /** Set if compression was enabled or disabled between two queued commands. EXEC then fails. */
  isMixed = false;
  /** The indexes of the commands whose replies contain compressed values. */
  readonly compressedReplies: Set<number> = new Set();
  /** Maps the index of each command whose reply contains prefixed keys to the location of those keys. */
  readonly repliesWithKeys: Map<number, KeysInReply> = new Map();
  /** Forwarded commands whose reply is a subscriber count, which only the proxy can compute. */
  readonly published: QueuedPublish[] = [];
  /** Set if SCRIPT FLUSH is queued, so that EXEC must also flush the scripts everywhere else. */
  isFlushingScripts = false;
  /** The digests of the scripts that the queued commands run. They are loaded into the server before EXEC. */
  readonly scripts: string[] = [];
  /** The script bodies in the queued commands. They are cached after EXEC. */
  readonly scriptTexts: Buffer[] = [];
  /**
   * The kind of mirror (see `protocol/binding.ts`) that the queued scripts need, or `null` if they need none. The whole
   * transaction then runs as that ACL user.
   */
  mirrorKind: MirrorKind | null = null;
  /**
   * A bit set of the queued commands' groups. If a strict mirror lacks one of them, the sandbox mirror is used. See
   * `lua/mirror-rules.ts`.
   */
  commandGroups = 0;
  /** The id of a queued command that no mirror may run, or -1 if there is none. */
  commandBeyondMirrors = -1;
  /** Set if a client's script is queued, which may need a wrapper. See `prepareScripts`. */
  hasScripts = false;
  readonly #limits: TransactionLimits;
  /** The end offset of each forwarded command, needed to send them to another proxy or to several servers. */
  readonly #ends: number[] = [];
  /** The slot or slots of each forwarded command. */
  readonly #commandSlots: (readonly number[] | number)[] = [];
  /** The slots from `noteSlots`, until the next `queueForwarded` takes them. */
  #nextSlots: readonly number[] = NO_SLOTS;
  /** All slots of the transaction, or `null` while there is at most one. */
  #slots: Set<number> | null = null;
  /** The forwarded commands, back to back in the first `#length` bytes. */
  #bytes: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #length = 0;
  /** The memory of the copies that `retain` has made. */
  #localBytes = 0;
  /** The commands of a restricted user as it sent them, by position. */
  #originals: (readonly StoredArgument[] | undefined)[] | null = null;
  /** The memory of `#originals`. It has the same limit as `byteLength`, but is not added to it. */
  #originalBytes = 0;

  constructor(limits: TransactionLimits, scope: TransactionScope = 'slot', isPacked = false) {
    this.#limits = limits;
    this.scope = scope;
    this.isPacked = isPacked;
  }

  /** `true` if a command could not be queued. */
  get isAborted(): boolean {
    return this.error !== null;
  }

  /** The transaction as one UMCTL TRANSACTION request. Another proxy accepts MULTI only for keys of a single slot. */
  get packed(): Buffer {
    return packTransaction(this.body, this.#ends);
  }

  /** The forwarded commands with their slots, for splitting the transaction across servers. */
  get forwarded(): readonly QueuedForwarded[] {
    return this.#commandSlots.map((slots, i) => {
      const command = this.#bytes.subarray(this.#ends[i - 1] ?? 0, this.#ends[i]);
      if (typeof slots !== 'number') return { command, slots };
      return { command, slots: slots === SLOT_NONE ? NO_SLOTS : [slots] };
    });
  }

  abort(error: Buffer): void {
    this.error ??= error;
  }

  get slots(): Iterable<number> {
    if (this.#slots !== null) return this.#slots;
    return this.slot === SLOT_NONE ? [] : [this.slot];
  }

  get hasSeveralSlots(): boolean {
    return this.#slots !== null;
  }

  /** The forwarded commands, concatenated. */
  get body(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  /** The memory used by the queued commands. */
  get byteLength(): number {
    return this.#length + this.#localBytes;
  }

  /** Queues a copy of `bytes[start, end)` for the server of `slot`. Returns `false` if a limit would be exceeded. */
  queueForwarded(bytes: Buffer, start: number, end: number, slot: number): boolean {
    // As in Redis, an aborted transaction stores no further commands.
    if (this.isAborted) return true;
    if (!this.#hasCapacity(end - start)) return false;
    this.#append(bytes, start, end);
    this.#ends.push(this.#length);
    this.#commandSlots.push(this.#nextSlots.length > 0 ? this.#nextSlots : slot);
    this.#nextSlots = NO_SLOTS;
    this.count++;
    this.forwardedCount++;
    if (slot !== SLOT_NONE) this.noteSlot(slot);
    return true;
  }

  /**
   * Appends a command of the proxy's own, whose reply the client does not get. The transaction must have `locals`,
   * because the step that inserts their replies is the one that drops this reply.
   */
  appendHidden(command: Buffer): void {
    this.#append(command, 0, command.length);
    this.forwardedCount++;
  }

  /** Keeps the command that is queued next as the client sent it. It is replaced if it does not get queued. */
  keepOriginal(args: readonly Buffer[]): void {
    const originals = (this.#originals ??= []);
    const stored = args.map((arg) => (arg.length < Buffer.poolSize ? arg.toString('latin1') : arg));
    this.#originalBytes += getSize(stored) - getSize(originals[this.count] ?? []);
    originals[this.count] = stored;
  }

  /** Returns the command at a position as the client sent it, or `null` if it was not kept. */
  getOriginal(index: number): readonly Buffer[] | null {
    const stored = this.#originals?.[index];
    return (
      stored?.map((arg) => (typeof arg === 'string' ? Buffer.from(arg, 'latin1') : arg)) ?? null
    );
  }

  /** Returns a copy of `bytes` to keep until EXEC, which counts toward the size of the transaction. */
  retain(bytes: Buffer): Buffer {
    this.#localBytes += bytes.length + BUFFER_OVERHEAD_BYTES;
    return copyToRetain(bytes);
  }

  /** Records the slots of the command that is queued next. */
  noteSlots(slots: Iterable<number>): void {
    this.#nextSlots = [...slots];
    for (const slot of this.#nextSlots) this.noteSlot(slot);
  }

  /** Records one slot of the command that is queued next. */
  noteSlot(slot: number): void {
    if (this.#slots !== null) this.#slots.add(slot);
    else if (this.slot === SLOT_NONE) this.slot = slot;
    else if (this.slot !== slot) this.#slots = new Set([this.slot, slot]);
  }

  /** Records that the command queued next uses string values. `isRead` is set if its reply contains values. */
  noteValues(compression: Compression | null, isRead: boolean): void {
    if (this.compression !== undefined && this.compression !== compression) this.isMixed = true;
    this.compression = compression;
    if (isRead) this.compressedReplies.add(this.count);
  }

  /** Queues a copy of a command that the proxy executes itself. Returns `false` if a limit would be exceeded. */
  queueLocal(args: readonly Buffer[], reply: QueuedReply): boolean {
    if (this.isAborted) return true;
    const isReady = Buffer.isBuffer(reply);
    if (!this.#hasCapacity(getSize(isReady ? [...args, reply] : args))) return false;
    this.locals.push({
      index: this.count,
      args: args.map((arg) => this.retain(arg)),
      reply: isReady ? this.retain(reply) : reply,
    });
    this.count++;
    return true;
  }

  /** Adds a step that the proxy runs for the forwarded command that was queued last, once the servers have replied. */
  completeLocally(args: readonly Buffer[], reply: () => Promise<Buffer>): void {
    this.locals.push({ index: this.count - 1, args, reply, isCompletion: true });
  }

  #hasCapacity(size: number): boolean {
    const { bytesMax, commandsMax } = this.#limits;
    return (
      this.count < commandsMax && Math.max(this.byteLength + size, this.#originalBytes) <= bytesMax
    );
  }

  #append(bytes: Buffer, start: number, end: number): void {
    const total = this.#length + end - start;
    if (total > this.#bytes.length) {
      const grown = Buffer.allocUnsafe(Math.max(total, this.#bytes.length * 2));
      this.#bytes.copy(grown, 0, 0, this.#length);
      this.#bytes = grown;
    }
    copyBytes(bytes, start, end, this.#bytes, this.#length, null);
    this.#length = total;
  }
}

/** Estimates the memory that stored arguments take, in bytes. */
function getSize(args: readonly StoredArgument[]): number {
  let size = 0;
  for (const arg of args)
    size += arg.length + (typeof arg === 'string' ? STRING_OVERHEAD_BYTES : BUFFER_OVERHEAD_BYTES);
  return size;
}
