import { Buffer } from 'node:buffer';
import { SLOT_NONE } from '@undermoon/commands';
import type { Compression } from '../protocol/compressed-arguments.ts';
import type { KeysInReply } from '../protocol/reply-in-space.ts';
import { packTransaction } from './packed-transaction.ts';

export interface TransactionLimits {
  readonly bytesMax: number;
  readonly commandsMax: number;
}

/** Where the keys of a transaction may be: in one slot, as in Redis Cluster, or in all slots of one server. */
export type TransactionScope = 'slot' | 'shard';

/** A queued command that the proxy runs itself. */
export interface QueuedLocal {
  /** Its index among all commands of the transaction. */
  readonly index: number;
  /** All words of the command. */
  readonly args: readonly Buffer[];
  /** The error that it returns at EXEC; null: it runs. */
  readonly refusal: Buffer | null;
}

/** A queued command for a server. */
export interface QueuedForwarded {
  readonly command: Buffer;
  readonly slots: readonly number[];
}

export interface QueuedPublish {
  /** Its index among all commands of the transaction. */
  readonly index: number;
  readonly channel: Buffer;
  readonly isSharded: boolean;
  /** The receivers on other event loops and proxies at the time of EXEC, or the error reply if they are unknown. */
  remoteCount?: number | Buffer;
}

const INITIAL_BYTES = 256;
const NO_SLOTS: readonly number[] = [];
// How much memory each word of a local command takes besides its bytes.
const WORD_BYTES = 32;

/** The commands between MULTI and EXEC. Those for a server are kept as the bytes that came, the others as words. */
export class Transaction {
  /** How many commands are queued. */
  count = 0;
  /** How many of them are for a server. */
  forwardedCount = 0;
  /** The first error of a command that could not be queued. With one, EXEC is refused. */
  refusal: Buffer | null = null;
  /** What a server said when it was asked whether it takes the present command; null: nothing against it. */
  toldRefusal: Buffer | null = null;
  /** The slot of the first key; SLOT_NONE: there is no key yet. */
  slot: number = SLOT_NONE;
  readonly scope: TransactionScope;
  /** Whether another proxy sent it in one piece. Then queued commands get no replies of their own. */
  readonly isWhole: boolean;
  /** Whether its keys may be at several servers, each of which runs its part. */
  canBeSplit = false;
  isForAll = false;
  isWriting = false;
  /** Whether some command needs the master of its keys. */
  needsMaster = false;
  /** The permissions that the queued commands require. */
  permissions = 0;
  readonly locals: QueuedLocal[] = [];
  /** How the values in its commands are compressed; undefined: there are no values. */
  compression: Compression | null | undefined = undefined;
  /** Whether compression was switched on or off between two commands. */
  isMixed = false;
  /** The indexes of the commands whose replies contain compressed values. */
  readonly stored: Set<number> = new Set();
  /** The indexes of the commands whose replies have keys of a database, and where. */
  readonly keyed: Map<number, KeysInReply> = new Map();
  /** Commands for a server that return a number of clients, which only the proxy knows. */
  readonly published: QueuedPublish[] = [];
  isFlushingScripts = false;
  /** The digests of the scripts that its commands run. */
  readonly scripts: string[] = [];
  /** The scripts that its commands contain. They count as known after EXEC. */
  readonly scriptTexts: Buffer[] = [];
  readonly #limits: TransactionLimits;
  /** The offsets where commands end, which are needed if they go to another proxy or to several servers. */
  readonly #ends: number[] = [];
  /** The slots of each of these commands, or its only one. */
  readonly #places: (readonly number[] | number)[] = [];
  #nextSlots: readonly number[] = NO_SLOTS;
  /** All slots; null as long as there is only one. */
  #slots: Set<number> | null = null;
  #bytes: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #length = 0;
  #localBytes = 0;

  constructor(limits: TransactionLimits, scope: TransactionScope = 'slot', isWhole = false) {
    this.#limits = limits;
    this.scope = scope;
    this.isWhole = isWhole;
  }

  /** Whether some command could not be queued. */
  get isAborted(): boolean {
    return this.refusal !== null;
  }

  /** The transaction as one UMCTL TRANSACTION. Another proxy accepts single commands only for keys of one slot. */
  get packed(): Buffer {
    return packTransaction(this.body, this.#ends);
  }

  /** The commands for servers one by one, which is needed if they are for several. */
  get forwarded(): readonly QueuedForwarded[] {
    return this.#places.map((place, i) => {
      const command = this.#bytes.subarray(this.#ends[i - 1] ?? 0, this.#ends[i]);
      if (typeof place !== 'number') return { command, slots: place };
      return { command, slots: place === SLOT_NONE ? NO_SLOTS : [place] };
    });
  }

  /** Such a refusal counts once, because the server may have changed its mind before the next command. */
  takeToldRefusal(): Buffer | null {
    const refusal = this.toldRefusal;
    this.toldRefusal = null;
    return refusal;
  }

  abort(refusal: Buffer): void {
    this.refusal ??= refusal;
  }

  get slots(): Iterable<number> {
    if (this.#slots !== null) return this.#slots;
    return this.slot === SLOT_NONE ? [] : [this.slot];
  }

  get hasSeveralSlots(): boolean {
    return this.#slots !== null;
  }

  /** The commands for a server, back to back. */
  get body(): Buffer {
    return this.#bytes.subarray(0, this.#length);
  }

  /** How much memory the queued commands take. */
  get byteLength(): number {
    return this.#length + this.#localBytes;
  }

  /** Queues `bytes[start, end)` for the server of `slot`. The bytes are copied. False: a limit is reached. */
  queueForwarded(bytes: Buffer, start: number, end: number, slot: number): boolean {
    // As in Redis, a transaction that cannot run any more keeps nothing.
    if (this.isAborted) return true;
    if (!this.#hasRoom(end - start)) return false;
    this.#append(bytes, start, end);
    this.#ends.push(this.#length);
    this.#places.push(this.#nextSlots.length > 0 ? this.#nextSlots : slot);
    this.#nextSlots = NO_SLOTS;
    this.count++;
    this.forwardedCount++;
    if (slot !== SLOT_NONE) this.noteSlot(slot);
    return true;
  }

  /** The next command that is queued has keys in these slots. */
  noteSlots(slots: Iterable<number>): void {
    this.#nextSlots = [...slots];
    for (const slot of this.#nextSlots) this.noteSlot(slot);
  }

  /** The next command that is queued has a key in this slot. */
  noteSlot(slot: number): void {
    if (this.#slots !== null) this.#slots.add(slot);
    else if (this.slot === SLOT_NONE) this.slot = slot;
    else if (this.slot !== slot) this.#slots = new Set([this.slot, slot]);
  }

  /** The next command that is queued contains values. `isRead`: its reply does, too. */
  noteValues(compression: Compression | null, isRead: boolean): void {
    if (this.compression !== undefined && this.compression !== compression) this.isMixed = true;
    this.compression = compression;
    if (isRead) this.stored.add(this.count);
  }

  /** Queues a command that the proxy runs itself. Its words are kept, not copied. False: a limit is reached. */
  queueLocal(args: readonly Buffer[], refusal: Buffer | null): boolean {
    if (this.isAborted) return true;
    const size = args.reduce((sum, arg) => sum + arg.length + WORD_BYTES, 0);
    if (!this.#hasRoom(size)) return false;
    this.#localBytes += size;
    this.locals.push({ index: this.count, args, refusal });
    this.count++;
    return true;
  }

  #hasRoom(size: number): boolean {
    const { bytesMax, commandsMax } = this.#limits;
    return this.count < commandsMax && this.byteLength + size <= bytesMax;
  }

  #append(bytes: Buffer, start: number, end: number): void {
    const total = this.#length + end - start;
    if (total > this.#bytes.length) {
      const grown = Buffer.allocUnsafe(Math.max(total, this.#bytes.length * 2));
      this.#bytes.copy(grown, 0, 0, this.#length);
      this.#bytes = grown;
    }
    bytes.copy(this.#bytes, this.#length, start, end);
    this.#length = total;
  }
}
