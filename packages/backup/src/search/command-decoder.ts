import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import { RECORD_KEY, TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { getKeyFlags, KeyPositions, resolveCommand } from '@undermoon/commands';
import { isInternalKey, parseRecord } from '@undermoon/migration/internal';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import {
  hasSlot,
  subtractRanges,
  unionRanges,
  type KeyPlacement,
  type SlotRanges,
} from '@undermoon/slots';
import { BOOKKEEPING_DATABASE, getDatabaseSlot, toClientDatabase } from '@undermoon/slots/internal';

import { findKeyIndexes, parseSelect } from '../replay/log-commands.ts';
import { getTransactionId, isRecordKey } from '../transactions/records.ts';
import type { LogPiece, Shard, Stop } from './shard-log.ts';

/** A client's write in the log of one shard. */
export interface Write {
  /** In upper case. The parts of a tenant's flush are still UNLINK. */
  readonly command: string;
  /** The client's database, or `null` if the command applies to all of them. */
  readonly database: number | null;
  /** The keys that it changes. There are none for a flush or FUNCTION. */
  readonly keys: readonly Buffer[];
  /** True if the command is not in the command table, so that its first argument stands in for its keys. */
  readonly hasGuessedKeys?: boolean;
  readonly args: readonly Buffer[] | undefined;
  /** The prefix of the tenant whose flush it belongs to, or `null`. */
  readonly tenant: string | null;
  readonly replicationId: string;
  readonly offset: number;
  /** Its own start, or that of its transaction. */
  readonly stop: Stop;
  /** The ID of the transaction across shards whose prepared part it belongs to, or `null`. */
  readonly transactionId: string | null;
  /** The offset at which that part was stored, which is -1 if the scan began later, or `null`. */
  readonly preparedAt: number | null;
  /** The slots that the shard had. */
  readonly slots: SlotRanges;
  /** The rules by which `keys` are in those. For a write without keys, they are those at the start of its interval. */
  readonly placement: KeyPlacement;
  readonly isDiscarded: boolean;
}

/** What the marks around a piece of a log say about its shard. */
export interface MarkedState {
  /** The shard's slots at its next mark. */
  readonly nextSlots: SlotRanges;
  /** The rules at its previous mark, followed by those at the next if they differ. A write can be under either. */
  readonly placements: readonly [KeyPlacement, KeyPlacement?];
}

export interface DecoderOptions {
  /** The commands to decode, or `null` for all. */
  readonly names: readonly string[] | null;
  readonly hasValues: boolean;
}

const TENANT_TAGS: readonly string[] = TAGGED_COMMANDS.flushTenantKeys;
/** The other commands without keys, such as PING, SELECT and PUBLISH, change no client data. */
const KEYLESS_WRITES: ReadonlySet<string> = new Set(['FLUSHALL', 'FLUSHDB', 'FUNCTION']);

/** Turns the commands that a server replicated back into those of the clients. */
export class CommandDecoder {
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();
  readonly #options: DecoderOptions;
  #bytes: Buffer = Buffer.alloc(0);

  constructor(options: DecoderOptions) {
    this.#options = options;
  }

  /** Returns the writes of a piece, and keeps `shard` up to date. */
  decode(piece: LogPiece, shard: Shard, marked: MarkedState): Write[] {
    const { nextSlots, placements } = marked;
    const { bytes, timeline, replicationId } = piece;
    const writes: Write[] = [];
    let selected = piece.serverDatabase;
    this.#bytes = bytes;
    for (let at = 0; at < bytes.length;) {
      const offset = piece.offset + at;
      at = this.#scanner.scan(bytes, at, bytes.length);
      assert(at > 0, 'a log segment ends within a command');
      if (this.#scanner.argc === 0) continue;
      selected = parseSelect(bytes, this.#scanner) ?? selected;
      const spelling = this.#readArg(0);
      const name = spelling.toUpperCase();
      const database = toClientDatabase(selected);
      if (name === 'MULTI') shard.transaction = { timeline, offset };
      if (name === 'EXEC') shard.transaction = null;
      if (shard.transaction === null) shard.part = undefined;
      else if (database === null && this.#scanner.argc > 2)
        this.#noteRecord(name, shard, writes, marked);
      if (database === null) this.#notePrepared(name, shard, offset);
      shard.isDroppingCopies = this.#isDroppingCopies(name, shard);
      if (shard.isDroppingCopies) continue;
      if (name === 'SET' && database === null && this.#readArg(1) === RECORD_KEY)
        applyRecord(shard, this.#readArg(2));
      if (spelling === TAGGED_COMMANDS.sweepKeys) this.#dropSweptSlots(shard, database, marked);
      const command = spelling === TAGGED_COMMANDS.flushAll ? 'FLUSHALL' : name;
      const isTenantFlush = TENANT_TAGS.includes(spelling);
      if (this.#options.names?.includes(command) === false && !isTenantFlush) continue;
      const target = KEYLESS_WRITES.has(name)
        ? findKeylessTarget(name, database, shard.clientSlots, nextSlots)
        : this.#findKeys(name, database, shard.clientSlots, placements);
      if (target === null) continue;
      writes.push({
        command,
        ...target,
        args: this.#options.hasValues ? this.#copyArgs() : undefined,
        tenant: isTenantFlush ? findTenant(target.keys, TENANT_TAGS.indexOf(spelling) + 1) : null,
        replicationId,
        offset,
        stop: shard.transaction ?? { timeline, offset },
        transactionId: shard.part?.id ?? null,
        preparedAt: shard.part?.preparedAt ?? null,
        slots: shard.clientSlots,
        placement: findPlacement(target, shard.clientSlots, placements),
        isDiscarded: offset >= piece.discardedFrom,
      });
    }
    return writes;
  }

  /** A home ends its step by deleting its list of copies, and then the copies, whose slots a mark may still give it. */
  #isDroppingCopies(name: string, { transaction, isDroppingCopies }: Shard): boolean {
    if (transaction === null) return false;
    if (isDroppingCopies === true) return true;
    return name === 'DEL' && isRecordKey(BOOKKEEPING_DATABASE, this.#readArg(1));
  }

  /** Recognizes the start of a prepared part, and the end of a home's step. */
  #noteRecord(name: string, shard: Shard, writes: Write[], marked: MarkedState): void {
    const [key, field] = [this.#readArg(1), this.#readArg(2)];
    if (!isRecordKey(BOOKKEEPING_DATABASE, key) || shard.transaction === null) return;
    if (name === 'HDEL' && field === 'part')
      shard.part = { id: getTransactionId(key), preparedAt: shard.prepared.get(key) ?? -1 };
    if (name === 'HSET' && field === 'info') dropBorrowedKeys(writes, shard.transaction, marked);
  }

  #notePrepared(name: string, { prepared, transaction }: Shard, offset: number): void {
    if (name === 'HDEL' || name === 'DEL') prepared.delete(this.#readArg(1));
    else if (name === 'HSET' && this.#scanner.argc > 5 && this.#readArg(4) === 'part')
      prepared.set(this.#readArg(1), transaction?.offset ?? offset);
  }

  /** @param database `null` in the proxies' own database. */
  #findKeys(
    name: string,
    database: number | null,
    slots: SlotRanges,
    placements: Placements,
  ): Target | null {
    if (database === null || name === 'SPUBLISH') return null;
    const scanner = this.#scanner;
    const { indexes, isGuess } = findKeyIndexes(this.#bytes, scanner, this.#positions);
    const id = indexes.length > 1 ? resolveCommand(this.#bytes, scanner) : -1;
    const keys: Buffer[] = [];
    for (const index of indexes) {
      const text = this.#readArg(index);
      if (isInternalKey(text)) continue;
      if (id >= 0 && getKeyFlags(id, index, scanner.argc).includes('RO')) continue;
      const key = Buffer.from(text, 'latin1');
      // A wrong guess has an arbitrary slot, and slot migration never sends such a command.
      if (isGuess || isInSlots(slots, placements, database, key)) keys.push(key);
    }
    return keys.length === 0 ? null : { database, keys, hasGuessedKeys: isGuess };
  }

  /** A source's log does not show a handover, only the cleanup after it. In a slot that stays, a client sent the tag. */
  #dropSweptSlots(shard: Shard, database: number | null, marked: MarkedState): void {
    const { nextSlots, placements } = marked;
    // The rules of a sweep are unknown if they change in the same interval.
    if (placements[1] !== undefined) return;
    const { argc, argStart, argEnd } = this.#scanner;
    for (let i = 1; i < argc; i++) {
      const slot = placements[0].getKeySlot(this.#bytes, database ?? 0, argStart[i], argEnd[i]);
      if (hasSlot(shard.clientSlots, slot) && !hasSlot(nextSlots, slot))
        shard.clientSlots = subtractRanges(shard.clientSlots, [[slot, slot]]);
    }
  }

  #copyArgs(): Buffer[] {
    const args = Array.from({ length: this.#scanner.argc }, (_, i) => this.#readArg(i));
    return args.slice(1).map((arg) => Buffer.from(arg, 'latin1'));
  }

  #readArg(index: number): string {
    return this.#bytes.toString(
      'latin1',
      this.#scanner.argStart[index],
      this.#scanner.argEnd[index],
    );
  }
}

type Target = Pick<Write, 'database' | 'keys' | 'hasGuessedKeys'>;
type Placements = MarkedState['placements'];

function isInSlots(
  slots: SlotRanges,
  placements: Placements,
  database: number,
  key: Buffer,
): boolean {
  return placements.some(
    (one) => one !== undefined && hasSlot(slots, one.getKeySlot(key, database)),
  );
}

/** A shard gets only writes to keys that it has under the rules in force. If it has them under both, either will do. */
function findPlacement(
  { database, keys }: Target,
  slots: SlotRanges,
  [before, after]: Placements,
): KeyPlacement {
  if (after === undefined) return before;
  return keys.every((key) => hasSlot(slots, before.getKeySlot(key, database ?? 0)))
    ? before
    : after;
}

/**
 * Removes a home's copies from the writes of its step, which end the list. A copy is taken for a key of the shard if
 * its slot has migrated away, because a source's log does not show that.
 */
function dropBorrowedKeys(
  writes: Write[],
  step: Stop,
  { nextSlots, placements }: MarkedState,
): void {
  for (const write of writes.splice(writes.findLastIndex(({ stop }) => stop !== step) + 1)) {
    const keys = write.keys.filter((key) =>
      isInSlots(nextSlots, placements, write.database ?? 0, key),
    );
    if (write.hasGuessedKeys === true) writes.push(write);
    else if (keys.length > 0) writes.push({ ...write, keys });
  }
}

function findKeylessTarget(
  name: string,
  database: number | null,
  slots: SlotRanges,
  nextSlots: SlotRanges,
): Target | null {
  const target = { database: null, keys: [] };
  // Proxies reset a server that joins or leaves the cluster, but not with FLUSHDB.
  if (slots.length === 0) return null;
  if (name !== 'FLUSHDB') return nextSlots.length === 0 ? null : target;
  const isOwned =
    database === 0 || (database !== null && hasSlot(slots, getDatabaseSlot(database)));
  return isOwned ? { ...target, database } : null;
}

/** Returns `null` unless the keys have a common prefix of that many segments. */
function findTenant(keys: readonly Buffer[], segments: number): string | null {
  const names = keys.map((key) => key.toString('latin1'));
  const parts = names[0]?.split(':', segments + 1) ?? [];
  const prefix = `${parts.slice(0, segments).join(':')}:`;
  return names.every((name) => name.startsWith(prefix)) ? prefix : null;
}

/** The migration record is replicated too, so it shows exactly where the copying ends and clients take over. */
function applyRecord(shard: Shard, text: string): void {
  for (const { state, ranges } of parseRecord(text) ?? []) {
    if (state === 'staged') shard.clientSlots = subtractRanges(shard.clientSlots, ranges);
    if (state === 'taken') shard.clientSlots = unionRanges(shard.clientSlots, ranges);
  }
}
