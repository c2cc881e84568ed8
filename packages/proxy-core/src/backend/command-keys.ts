// Finds what the commands on one connection to a master read and write. Every route to a server passes here, whether it
// is a shared connection or that of a blocking command, WATCH or a tracking client. See `unconfirmed-keys.ts`.
import {
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_NAMES,
  hasFlag,
  isScript,
  isWritingScript,
  KeyPositions,
  locateKeys,
  resolveCommand,
} from '@undermoon/commands';
import { MALFORMED, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { KeyLock, KeyLocks } from '../event-loop/key-locks.ts';
import { type KeyMarks, readMicroseconds } from '../event-loop/key-marks.ts';
import type { ScannedRun } from '../event-loop/scanned-run.ts';
import { findCommitScript } from '../protocol/commit-scripts.ts';
import { isCopyingRead } from '../protocol/copying-read.ts';
import {
  type DiscoveredByName,
  findDiscoveredKeys,
  resolveDiscovered,
} from '../protocol/discovered-command.ts';
import { skipDelimiter } from './reply-delimiters.ts';

/** What an event loop knows about commands, beyond the command table. */
export interface KeySources {
  readonly run: ScannedRun;
  readonly discovered: DiscoveredByName;
  /** Checks whether the scanned call runs a known script that accesses only the keys in `KEYS`. */
  usesDeclaredKeysOnly(id: number, bytes: Buffer, scanner: RequestScanner): boolean;
  /** Like `usesDeclaredKeysOnly`, but also analyzes a script that is not known. */
  analyzeKeys(id: number, bytes: Buffer, scanner: RequestScanner): boolean;
}

/** Commands, with their subcommands, that are not flagged as read-only although they leave nothing on a replica. */
const UNREPLICATED =
  /^(?:acl|auth|client|command|config|echo|exec|function\|stats|hello|info|lastsave|memory|multi|object|ping|s?publish|pubsub|script|select|time|unwatch|watch|xinfo)(?:\||$)/;

/** What a command does with the data. From `ACKED` on, its reply waits for the replicas. */
const NONE = 0;
export const READ = 1;
const ACKED = 2;
export const WRITE = 3;
const ACCESS = Uint8Array.from(COMMAND_NAMES, (name, id) => {
  if (hasFlag(id, COMMAND_FLAG.READONLY) || /^function\|(?:dump|list)$/.test(name)) return READ;
  if (hasFlag(id, COMMAND_FLAG.WRITE) || isWritingScript(name) || name === 'debug') return WRITE;
  return UNREPLICATED.test(name) ? NONE : ACKED;
});
const SCRIPTS = Uint8Array.from(COMMAND_NAMES, (_, id) => Number(isScript(id)));

const INITIAL_CAPACITY = 64;
const NO_KEYS: readonly string[] = [];
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const positions = new KeyPositions();

/** Returns the entry of `ACCESS` for a scanned command. One that no server has described may write. */
export function getAccess(
  id: number,
  bytes: Buffer,
  frame: RequestScanner,
  discovered: DiscoveredByName,
): number {
  if (id === COMMAND_ID.EVAL)
    return isCopyingRead(id, bytes, frame) || findCommitScript(bytes, frame)?.isRead ? READ : WRITE;
  if (id >= 0) return ACCESS[id]!;
  return resolveDiscovered(discovered, bytes, frame)?.flags.has('readonly') === true ? READ : WRITE;
}

/**
 * Checks whether a command needs a replica's acknowledgement. EXEC needs one only for the commands that it runs.
 * @param frame Has the command's arguments if `id` is negative or EVAL.
 */
export function needsAck(
  id: number,
  bytes: Buffer,
  frame: RequestScanner,
  discovered: DiscoveredByName,
): boolean {
  return getAccess(id, bytes, frame, discovered) >= ACKED;
}

/** Checks whether any complete command in `bytes[start, end)` needs a replica's acknowledgement. */
export function containsWrite(
  bytes: Buffer,
  start: number,
  end: number,
  discovered: DiscoveredByName,
): boolean {
  for (let position = start; position < end; position = skipDelimiter(bytes, position)) {
    position = scanner.scan(bytes, position, end);
    if (position < 0) return position === MALFORMED;
    if (needsAck(resolveCommand(bytes, scanner), bytes, scanner, discovered)) return true;
  }
  return false;
}

/** The keys of the commands that are in flight on one socket. Commands are numbered from 1. */
export class CommandKeys {
  /** The number of the last command that needs a replica's acknowledgement. */
  lastWrite = 0;
  /** The number of the last script or unknown command. These can return any error, even after they have written. */
  lastScript = 0;
  /** For the statistics: the number of writes since the owner last reset it. */
  writeCount = 0;
  /** True between MULTI and its EXEC or DISCARD. */
  isInTransaction = false;
  /** The keys that the last EXEC depends on besides its own, as Latin-1. */
  watchedAtExec: readonly string[] = NO_KEYS;
  readonly #marks: KeyMarks;
  readonly #sources: KeySources;
  #commandCount = 0;
  /**
   * A ring buffer with one entry per key: the hash, which is inverted for a write, and the number of the command whose
   * reply follows the access. For a queued command, that is EXEC.
   */
  #keys = new Int32Array(INITIAL_CAPACITY);
  #numbers = new Float64Array(INITIAL_CAPACITY);
  /** The entries from `#first` up to `#end` are in use, and those before `#unwritten` have been written. The writes before `#unmarked`, which is never less, have set their marks. */
  #first = 0;
  #unwritten = 0;
  #unmarked = 0;
  #end = 0;
  /** The value of `#end` at the last MULTI. */
  #queued = 0;
  /** The value of `lastWrite` at the last MULTI. */
  #lastWriteAtMulti = 0;
  /** The keys that are watched, from WATCH until EXEC or UNWATCH. */
  #watched: string[] = [];

  constructor(marks: KeyMarks, sources: KeySources) {
    this.#marks = marks;
    this.#sources = sources;
  }

  /** Records the commands in `bytes[start, end)`. Their numbers follow `previous`. */
  record(bytes: Buffer, start: number, end: number, previous: number): void {
    this.#commandCount = previous;
    const { run } = this.#sources;
    const describedCount = run.countDescribed(bytes, start);
    for (let i = 0, position = start; position < end; i++) {
      this.#commandCount++;
      if (i >= describedCount || run.keyStarts[i]! < 0) {
        position = this.#recordCommand(bytes, position, end);
        continue;
      }
      const id = run.ids[i]!;
      const access = ACCESS[id]!;
      this.#countAccess(access);
      if (SCRIPTS[id] === 1) this.lastScript = this.#commandCount;
      const key = this.#marks.hash(bytes, run.keyStarts[i]!, run.keyEnds[i]!);
      this.#add(access === WRITE ? ~key : key);
      position = run.ends[i]!;
    }
  }

  /** Sets the marks of the commands up to `number`. */
  mark(number: number): void {
    const mask = this.#keys.length - 1;
    let at = this.#unmarked;
    for (; at < this.#end && this.#numbers[at & mask]! <= number; at++) {
      const key = this.#keys[at & mask]!;
      if (key < 0) this.#marks.add(~key);
    }
    this.#unmarked = at;
  }

  /** Must be called before the commands up to `number`, which `mark` has marked, are written to the socket. */
  onWrite(number: number): void {
    const mask = this.#keys.length - 1;
    let at = this.#unmarked;
    while (at > this.#unwritten && this.#numbers[(at - 1) & mask]! > number) at--;
    this.#unwritten = at;
  }

  /** Returns the marks that the unwritten commands after number `previous` and up to `last` have set. */
  listUnwritten(previous: number, last: number): number[] {
    const mask = this.#keys.length - 1;
    const marks: number[] = [];
    for (let at = this.#unwritten; at < this.#unmarked; at++) {
      const key = this.#keys[at & mask]!;
      const number = this.#numbers[at & mask]!;
      if (key < 0 && number > previous && number <= last) marks.push(~key);
    }
    return marks;
  }

  /** Forgets the commands up to `number`, whose replies have been delivered, and removes their marks. */
  settle(number: number): void {
    const mask = this.#keys.length - 1;
    let at = this.#first;
    let nowUs = 0;
    for (; at < this.#unwritten && this.#numbers[at & mask]! <= number; at++) {
      const key = this.#keys[at & mask]!;
      if (key < 0) this.#marks.remove(~key, (nowUs ||= readMicroseconds()));
    }
    this.#first = at;
    // Keep the positions small integers, without moving any entry in the ring.
    if (at > mask) this.#rewind(at & ~mask);
  }

  /** Returns the number of the first written command up to `last` that reads a marked key, or `Infinity`. */
  findMarkedRead(last: number = Infinity): number {
    const mask = this.#keys.length - 1;
    for (let at = this.#first; at < this.#unwritten && this.#numbers[at & mask]! <= last; at++) {
      const key = this.#keys[at & mask]!;
      if (key >= 0 && this.#marks.has(key)) return this.#numbers[at & mask]!;
    }
    return Infinity;
  }

  /** False if no lock forbids an unwritten command up to `number`. */
  mayBeForbidden(number: number, locks: KeyLocks): boolean {
    const mask = this.#keys.length - 1;
    for (let at = this.#unwritten; at < this.#end && this.#numbers[at & mask]! <= number; at++) {
      const key = this.#keys[at & mask]!;
      if (locks.mayForbid(this.#marks, key < 0 ? ~key : key)) return true;
    }
    return false;
  }

  // Cold path: once per lock.
  /** Returns the number of the last command without a reply that may use a key of the lock, or 0. It is written, or at most `last`. */
  findLastUse({ scope, hashes }: KeyLock, last: number): number {
    const mask = this.#keys.length - 1;
    let end = this.#unwritten;
    while (end < this.#end && this.#numbers[end & mask]! <= last) end++;
    const locked = end > this.#first ? new Set(hashes) : null;
    for (let at = end - 1; at >= this.#first; at--) {
      const entry = this.#keys[at & mask]!;
      const key = entry < 0 ? ~entry : entry;
      const isAny = key === this.#marks.everyKey || key === this.#marks.anyKey;
      if (isAny || scope.isWholeShard || locked!.has(key)) return this.#numbers[at & mask]!;
    }
    return 0;
  }

  // Cold path: once per lost connection.
  /** Forgets all commands, and returns the marks that they have set, which the caller takes over. */
  takeMarks(): number[] {
    const marks: number[] = [];
    for (let at = this.#first; at < this.#unmarked; at++) {
      const key = this.#keys[at & (this.#keys.length - 1)]!;
      if (key < 0) marks.push(~key);
    }
    this.#first = this.#unwritten = this.#unmarked = this.#end;
    this.lastWrite = this.lastScript = this.#lastWriteAtMulti = this.writeCount = 0;
    this.isInTransaction = false;
    return marks;
  }

  /** Scans and records one command, and returns its end. What cannot be parsed counts as an unknown command. */
  #recordCommand(bytes: Buffer, start: number, end: number): number {
    const next = scanner.scan(bytes, start, end);
    const id = resolveCommand(bytes, scanner);
    const access = getAccess(id, bytes, scanner, this.#sources.discovered);
    this.#countAccess(access);
    if (id < 0 || SCRIPTS[id] === 1) this.lastScript = this.#commandCount;
    if (access === NONE || access === ACKED) this.#trackTransaction(id, bytes);
    else this.#addKeys(id, bytes, access === WRITE);
    return next < 0 ? end : next;
  }

  #addKeys(id: number, bytes: Buffer, isWrite: boolean): void {
    const count = this.#findKeys(id, bytes);
    if (count < 0) this.#add(isWrite ? ~this.#marks.everyKey : this.#marks.anyKey);
    else if (id === COMMAND_ID.SORT) this.#add(this.#marks.anyKey);
    for (let i = 0; i < positions.count; i++) {
      const index = positions.indexes[i]!;
      const key = this.#marks.hash(bytes, scanner.argStart[index]!, scanner.argEnd[index]!);
      this.#add(isWrite ? ~key : key);
    }
  }

  /** Fills `positions` for the scanned command. Returns their number, which is negative if it may access any key. */
  #findKeys(id: number, bytes: Buffer): number {
    positions.count = 0;
    if (id < 0) {
      const command = resolveDiscovered(this.#sources.discovered, bytes, scanner);
      return (command && findDiscoveredKeys(command, bytes, scanner, positions)) || -1;
    }
    const count = locateKeys(id, bytes, scanner, positions);
    const isOwn = id === COMMAND_ID.EVAL && findCommitScript(bytes, scanner) !== undefined;
    if (isOwn || isCopyingRead(id, bytes, scanner)) return count;
    if (isScript(id)) return this.#sources.usesDeclaredKeysOnly(id, bytes, scanner) ? count : -1;
    // The patterns of BY and GET name further keys, which SORT only reads.
    return count === 0 || id === COMMAND_ID.SORT_RO ? -1 : count;
  }

  #trackTransaction(id: number, bytes: Buffer): void {
    if (id === COMMAND_ID.WATCH) {
      for (let i = 1; i < scanner.argc; i++) {
        this.#watched.push(bytes.toString('latin1', scanner.argStart[i], scanner.argEnd[i]));
        this.#add(this.#marks.hash(bytes, scanner.argStart[i]!, scanner.argEnd[i]!));
      }
    } else if (id === COMMAND_ID.UNWATCH) this.#watched.length = 0;
    else if (id === COMMAND_ID.DISCARD) this.isInTransaction = false;
    else if (id === COMMAND_ID.MULTI) {
      this.isInTransaction = true;
      this.#queued = this.#end;
      this.#lastWriteAtMulti = this.lastWrite;
    } else if (id === COMMAND_ID.EXEC) {
      this.isInTransaction = false;
      if (this.lastWrite > this.#lastWriteAtMulti) this.lastWrite = this.#commandCount;
      // An aborted transaction shows that a watched key has changed.
      if (this.#watched.length > 0) {
        // It also waits for the locks of those keys. An empty one does not, so that the holder can check the watch.
        this.watchedAtExec = this.#end > this.#queued ? this.#watched : NO_KEYS;
        this.#add(this.#marks.anyKey);
        this.#watched = [];
      } else this.watchedAtExec = NO_KEYS;
      const mask = this.#keys.length - 1;
      for (let at = Math.max(this.#first, this.#queued); at < this.#end; at++)
        this.#numbers[at & mask] = this.#commandCount;
    }
  }

  #countAccess(access: number): void {
    if (access >= ACKED) this.lastWrite = this.#commandCount;
    if (access === WRITE) this.writeCount++;
  }

  #add(key: number): void {
    if (this.#end - this.#first === this.#keys.length) this.#grow();
    const index = this.#end++ & (this.#keys.length - 1);
    this.#keys[index] = key;
    this.#numbers[index] = this.#commandCount;
  }

  #rewind(count: number): void {
    this.#first -= count;
    this.#unwritten -= count;
    this.#unmarked -= count;
    this.#end -= count;
    this.#queued = Math.max(0, this.#queued - count);
  }

  // Cold path: only when more keys are in flight than ever before.
  /** Doubles the ring. Both halves get a copy, so that every position finds its entry under the wider mask. */
  #grow(): void {
    const size = this.#keys.length;
    const [keys, numbers] = [new Int32Array(2 * size), new Float64Array(2 * size)];
    for (const offset of [0, size]) {
      keys.set(this.#keys, offset);
      numbers.set(this.#numbers, offset);
    }
    this.#keys = keys;
    this.#numbers = numbers;
  }
}
