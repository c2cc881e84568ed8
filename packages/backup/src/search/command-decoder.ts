import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import { matchesGlob } from '@undermoon/acl';
import { KeyPositions, locateKeys, resolveCommand } from '@undermoon/commands';
import { isInternalKey, parseRecord, RECORD_KEY, TAGGED_COMMANDS } from '@undermoon/migration';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import {
  databaseKeySlot,
  getDatabaseSlot,
  hasSlot,
  subtractRanges,
  toClientDatabase,
  unionRanges,
} from '@undermoon/slots';

import { parseSelect, type LogPiece, type Shard } from './shard-log.ts';

/** Selects commands, and how much of them is returned. */
export interface LogFilter {
  /** A command name in any case. `del` and `unlink` find both commands, as do `flushall` and `flushdb`. */
  readonly command?: string | undefined;
  /** A glob pattern for keys in any database, including a tenant's prefix. A flush of a whole database always matches. */
  readonly match?: string | undefined;
  /** Includes `args`, which contain the stored values. Default: false. */
  readonly values?: boolean | undefined;
}

/** A write in the form that Redis replicates: a script appears as its effects, and an expiry as DEL or UNLINK. */
export interface LoggedCommand {
  /** The name in upper case. A tenant's FLUSHALL appears as one FLUSHDB per database. */
  readonly command: string;
  /** The client's database, or `null` if the command applies to all of them. */
  readonly database: number | null;
  /** The matching keys. A tenant's flush has the first one that it deleted. */
  readonly keys: readonly Buffer[];
  /** The arguments after the name, if `values` is set. */
  readonly args?: readonly Buffer[];
}

interface DecodedCommand extends LoggedCommand {
  /** Set for a tenant's flush: the first segment of its prefix. The log does not show how many segments that has. */
  readonly tenant?: string;
  /** The database of a server's FLUSHDB. A client's FLUSHALL has one such part per database. */
  readonly part?: number;
}

const NAMES_BY_TAG: ReadonlyMap<string, string> = new Map([
  [TAGGED_COMMANDS.flushAll, 'FLUSHALL'],
  [TAGGED_COMMANDS.flushTenantKeys, 'FLUSHDB'],
]);
const SYNONYMS = [
  ['DEL', 'UNLINK'],
  ['FLUSHALL', 'FLUSHDB'],
];
/** The other commands without keys, such as PING, SELECT and PUBLISH, change no client data. */
const KEYLESS_WRITES: ReadonlySet<string> = new Set(['FLUSHALL', 'FLUSHDB', 'FUNCTION']);

/** Turns the commands that a server replicated back into those of the clients. */
export class CommandDecoder {
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();
  readonly #names: readonly string[] | null;
  readonly #pattern: Buffer | null;
  readonly #hasValues: boolean;
  #bytes: Buffer = Buffer.alloc(0);

  constructor({ command, match, values = false }: LogFilter) {
    const name = command?.toUpperCase();
    this.#names = name ? (SYNONYMS.find((names) => names.includes(name)) ?? [name]) : null;
    this.#pattern = match === undefined ? null : Buffer.from(match);
    this.#hasValues = values;
  }

  /** Yields the commands that pass the filter, and keeps `shard.clientSlots` up to date. */
  *decode({ bytes, serverDatabase }: LogPiece, shard: Shard): Generator<DecodedCommand> {
    let selected = serverDatabase;
    this.#bytes = bytes;
    for (let at = 0; at < bytes.length;) {
      at = this.#scanner.scan(bytes, at, bytes.length);
      assert(at > 0, 'a log segment ends within a command');
      if (this.#scanner.argc === 0) continue;
      selected = parseSelect(bytes, this.#scanner) ?? selected;
      const spelling = this.#readArg(0);
      const name = NAMES_BY_TAG.get(spelling) ?? spelling.toUpperCase();
      if (name === 'SET' && this.#readArg(1) === RECORD_KEY) applyRecord(shard, this.#readArg(2));
      if (spelling === TAGGED_COMMANDS.sweepKeys || name === 'SPUBLISH') continue;
      if (this.#names?.includes(name) !== false)
        yield* this.#decodeCommand(name, toClientDatabase(selected), shard);
    }
  }

  /** @param database `null` in the proxies' own database. */
  *#decodeCommand(
    command: string,
    database: number | null,
    { clientSlots }: Shard,
  ): Generator<DecodedCommand> {
    const indexes = findKeyIndexes(this.#bytes, this.#scanner, this.#positions);
    const isOwned =
      database === 0 || (database !== null && hasSlot(clientSlots, getDatabaseSlot(database)));
    const isFlushOfOne = this.#readArg(0).toUpperCase() === 'FLUSHDB';
    if (indexes.length === 0 && KEYLESS_WRITES.has(command)) {
      if ((command === 'FUNCTION' && this.#pattern !== null) || (isFlushOfOne && !isOwned)) return;
      yield {
        command,
        database: command === 'FLUSHDB' ? database : null,
        keys: [],
        ...(isFlushOfOne && { part: database ?? 0 }),
        ...this.#copyArgs(),
      };
    }
    if (database === null) return;
    const keys: Buffer[] = [];
    for (const index of indexes) {
      const name = this.#readArg(index);
      if (isInternalKey(name)) continue;
      const key = Buffer.from(name, 'latin1');
      if (this.#pattern !== null && !matchesGlob(this.#pattern, key, 0, key.length)) continue;
      if (!hasSlot(clientSlots, databaseKeySlot(database, key))) continue;
      if (command === 'FLUSHDB') yield this.#createFlushPart(database, key);
      else keys.push(key);
    }
    if (keys.length > 0) yield { command, database, keys, ...this.#copyArgs() };
  }

  #createFlushPart(database: number, key: Buffer): DecodedCommand {
    return {
      command: 'FLUSHDB',
      database,
      keys: [key],
      ...(this.#hasValues && { args: [] }),
      tenant: key.toString('latin1', 0, key.indexOf(':') + 1),
    };
  }

  #copyArgs(): Pick<LoggedCommand, 'args'> {
    if (!this.#hasValues) return {};
    const args = Array.from({ length: this.#scanner.argc }, (_, i) => this.#readArg(i));
    return { args: args.slice(1).map((arg) => Buffer.from(arg, 'latin1')) };
  }

  #readArg(index: number): string {
    return this.#bytes.toString(
      'latin1',
      this.#scanner.argStart[index],
      this.#scanner.argEnd[index],
    );
  }
}

/** Returns the indexes of the keys among the arguments of the scanned command. */
export function findKeyIndexes(
  bytes: Buffer,
  scanner: RequestScanner,
  positions: KeyPositions,
): number[] {
  const id = resolveCommand(bytes, scanner);
  // Writes of modules and newer servers nearly always start with their key.
  if (id < 0) return scanner.argc > 1 ? [1] : [];
  positions.count = 0;
  locateKeys(id, bytes, scanner, positions);
  return [...positions.indexes.subarray(0, positions.count)];
}

/** The migration record is replicated too, so it shows exactly where the copying ends and clients take over. */
function applyRecord(shard: Shard, text: string): void {
  for (const { state, ranges } of parseRecord(text) ?? []) {
    if (state === 'staged') shard.clientSlots = subtractRanges(shard.clientSlots, ranges);
    if (state === 'taken') shard.clientSlots = unionRanges(shard.clientSlots, ranges);
  }
}
