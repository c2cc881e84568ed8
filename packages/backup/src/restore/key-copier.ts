import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { rename, rm } from 'node:fs/promises';

import { getKeyPlacement } from '@undermoon/cluster-meta';
import {
  MoveResolver,
  type ClientKey,
  type InternalKey,
  type LeftOut,
  type ResolvedKey,
} from '@undermoon/migration';
import {
  classifyInternalKey,
  createLeftOut,
  isInternalKey,
  isPortableValue,
} from '@undermoon/migration/internal';
import { openReplicationStream, type RdbEntry } from '@undermoon/replication-stream';
import { hasSlot, type KeyPlacement } from '@undermoon/slots';
import { toClientDatabase } from '@undermoon/slots/internal';

import type { Mark } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { FileKey } from '../import/file-key.ts';
import { readContents } from '../import/rdb-contents.ts';
import { KeyFile, type Output } from './key-file.ts';
import { KeyStats, type CountedKey } from './key-stats.ts';
import { createFileError } from '../replay/private-directory.ts';
import { describeRejections, type Rejections } from '../replay/rejected-commands.ts';
import { ScratchError, type ScratchServer } from '../replay/scratch-server.ts';
import type { KeySelection } from './select-data.ts';

interface CopyOptions {
  readonly match?: string | undefined;
  readonly ttl?: 'absolute' | 'remaining' | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly onWarning?: ((message: string) => void) | undefined;
  /** How far the clock that decides about expiry is ahead of this host's. Default: 0. */
  readonly clockOffsetMs?: number;
  /** The size of the largest value that can be imported. Default: 512 MiB, which is the servers' limit. */
  readonly valueBytesMax?: number;
  /** The slots by which `stats` counts the keys: those of the cluster that gets them. Default: those of the point. */
  readonly targetPlacement?: KeyPlacement;
}

/** A key of the scratch server whose value is being read. */
class CurrentKey extends FileKey implements CountedKey {
  slot = 0;
  expiresAt = -1;
  /** True if it is kept to resolve moves, instead of being written. */
  isHeld = false;
  /** The value so far, if it cannot be written before it is complete. */
  parts: Buffer[] | null = null;
  bytes = 0;

  get type(): number {
    return this.entry.type;
  }
}

const RESTORE_BYTES_MAX = 512 * 1024 * 1024;
const DUMP_FOOTER_BYTES = 10;
/** The origin of all restored keys. One is enough, because each slot is read from one shard. */
const ORIGIN = 'backup';

/** Copies keys from scratch servers to a file. It reads them as a replica, so the servers write nothing to disk. */
export class KeyCopier {
  readonly stats: KeyStats = new KeyStats();
  readonly #output: Output;
  readonly #options: CopyOptions;
  readonly #keys: KeySelection;
  readonly #targetPlacement: KeyPlacement;
  /**
   * True if the pattern selects internal keys. They are then exported unchanged, so that an administrator can get at
   * their data.
   */
  readonly #includesInternalKeys: boolean;
  readonly #internalKeys: InternalKey[] = [];
  readonly #leftOut: LeftOut[] = [];
  #hasOversizedValue = false;
  #file: KeyFile | null = null;

  constructor(output: Output, keys: KeySelection, options: CopyOptions) {
    this.#output = output;
    this.#options = options;
    this.#keys = keys;
    this.#targetPlacement = options.targetPlacement ?? keys.placement;
    this.#includesInternalKeys = !output.isForImport && isInternalKey(options.match ?? '');
  }

  /** True if a selected slot has the data of a move, whose journal can be on any shard. */
  get hasUnfinishedMoves(): boolean {
    return this.#internalKeys.some(
      ({ database, key }) => classifyInternalKey(database, key) === 'moving',
    );
  }

  /** Adds the keys of a mark from the server that has replayed it. */
  async copy(server: ScratchServer, mark: Mark, rejections: Rejections): Promise<void> {
    const isAffected = (key: ClientKey): boolean =>
      hasSlot(mark.slots, getSlot(this.#keys.placement, key)) && this.#isMatch(key);
    this.#leftOut.push(...describeRejections(rejections, isAffected));
    const file = (this.#file ??= new KeyFile(this.#output, await server.fetchRdbVersion()));
    await server.call('CONFIG', 'SET', 'rdbcompression', this.#output.isForImport ? 'no' : 'yes');
    const now = Date.now() + (this.#options.clockOffsetMs ?? 0);
    let current: CurrentKey | null = null;
    let isSelected = false;
    let isComplete = false;
    const onEntry = (entry: RdbEntry): void => {
      if (current?.entry !== entry) current = new CurrentKey(entry);
      if (entry.isFirst) {
        this.#options.signal?.throwIfAborted();
        isSelected = this.#selectKey(current, mark, now);
      }
      if (isSelected) this.#copyPart(file, current, entry);
    };
    const stream = openReplicationStream({
      path: server.socketPath,
      onEntry,
      onPart: onEntry,
      onFunction: (library) => {
        if (!this.#keys.hasFunctions || !hasSlot(mark.slots, 0)) return;
        file.writer.writeFunction(library);
        this.stats.libraries += 1;
      },
      onSnapshotEnd: () => {
        isComplete = true;
        stream.destroy();
      },
    });
    file.source = stream;
    void file.closed.then((error) => error && stream.destroy(error));
    const { cause, message } = await stream.ended;
    if (isComplete) return this.stats.measure(server);
    throw cause instanceof BackupError
      ? cause
      : new ScratchError(`did not return its data: ${message}`);
  }

  /** Completes the file, and resolves the unfinished moves in it. */
  async finish(): Promise<{ keys: number; expiredKeys: number; leftOut: readonly LeftOut[] }> {
    assert(this.#file !== null);
    await this.#file.finish();
    // A file with an oversized value cannot be read again. Without the journals, the moves are reported as left out.
    const internalKeys = this.#internalKeys.filter(
      ({ database, key }) =>
        !this.#hasOversizedValue || classifyInternalKey(database, key) !== 'journal',
    );
    // Only the proxies of 0.1 left such moves, and they knew no prefixes.
    const resolver = new MoveResolver(internalKeys, getKeyPlacement({}), (key) =>
      this.#isMatch(key),
    );
    const file = resolver.neededKeys.length > 0 ? await this.#copyAgain(resolver) : null;
    const { keys, warnings, leftOut } = resolver.finish();
    if (file !== null) {
      for (const key of keys) this.#writeResolved(file, key);
      await file.finish();
    }
    for (const warning of warnings) this.#options.onWarning?.(warning);
    return {
      keys: this.stats.sum('keys'),
      expiredKeys: this.stats.sum('expiredKeys'),
      leftOut: [...this.#leftOut, ...leftOut],
    };
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  #isMatch({ database, key }: ClientKey): boolean {
    return this.#keys.has(database, Buffer.from(key, 'latin1'));
  }

  /** Checks whether a key belongs in the file or is needed to resolve moves, and if so, fills in `current`. */
  #selectKey(current: CurrentKey, mark: Mark, now: number): boolean {
    const { entry } = current;
    let { expiresAt } = entry;
    const database = toClientDatabase(entry.database);
    if (database === null) return false;
    current.database = database;
    const { placement } = this.#keys;
    const slot = current.getSlot(placement);
    if (!hasSlot(mark.slots, slot)) return false;
    const kind = current.isInternal ? classifyInternalKey(entry.database, current.key) : null;
    if (kind === 'bookkeeping') return false;
    const isHeld = kind !== null && !this.#includesInternalKeys;
    if (isHeld && kind === 'moving' && !this.#keys.hasMoves(slot)) return false;
    const isMatch = this.#keys.take(database, entry.keyBytes, entry.keyStart, entry.keyEnd);
    if (!isHeld && !isMatch) return false;
    const hadExpired = expiresAt !== -1 && expiresAt <= mark.serverTime;
    if (expiresAt !== -1 && this.#options.ttl === 'remaining') expiresAt += now - mark.serverTime;
    if (hadExpired || (expiresAt !== -1 && expiresAt <= now)) {
      if (isMatch) this.stats.addExpired(database);
      return false;
    }
    if (isHeld && kind === 'other') {
      this.#internalKeys.push({ origin: ORIGIN, database, key: current.key, value: null });
      return false;
    }
    current.slot =
      this.#targetPlacement === placement ? slot : current.getSlot(this.#targetPlacement);
    current.expiresAt = expiresAt;
    current.isHeld = isHeld;
    current.parts = isHeld || (this.#output.isForImport && !entry.isLast) ? [] : null;
    current.bytes = 0;
    return true;
  }

  #copyPart(file: KeyFile, current: CurrentKey, entry: RdbEntry): void {
    const { parts, database, expiresAt } = current;
    current.bytes += entry.valueEnd - entry.valueStart;
    const isOversized = current.bytes > (this.#options.valueBytesMax ?? RESTORE_BYTES_MAX);
    if (parts === null) {
      if (entry.isFirst) file.writer.copyKey(entry, database, expiresAt);
      file.writer.writeValue(entry);
      this.#hasOversizedValue ||= isOversized;
      if (entry.isLast)
        this.stats.add(current, current.bytes, isPortableValue(entry) && entry.isFirst);
      return;
    }
    if (isOversized) parts.length = 0;
    else parts.push(Buffer.from(entry.valueBytes.subarray(entry.valueStart, entry.valueEnd)));
    if (!entry.isLast) return;
    if (current.isHeld) {
      // Only the type and the value of this payload are read, so its footer can stay empty.
      const payload = Buffer.concat([
        Buffer.of(entry.type),
        ...parts,
        Buffer.alloc(DUMP_FOOTER_BYTES),
      ]);
      const value = isOversized ? null : { payload, expiresAt };
      this.#internalKeys.push({ origin: ORIGIN, database: 0, key: current.key, value });
    } else if (isOversized) {
      const reason =
        'its value exceeds 512 MiB. Export it, load the file into a Redis server, and copy it from there with "undermoon import"';
      this.#leftOut.push(createLeftOut(current, reason));
    } else {
      file.writer.copyKey(entry, database, expiresAt);
      for (const part of parts) file.writeBytes(part);
      this.stats.add(current, current.bytes, false);
    }
  }

  /** Starts the file again, without the keys that the resolver takes. A journal can be in a later shard than those. */
  async #copyAgain(resolver: MoveResolver): Promise<KeyFile> {
    const earlier = `${this.#output.file}.unresolved`;
    assert(this.#file !== null);
    try {
      await rename(this.#output.file, earlier);
      const file = (this.#file = new KeyFile(this.#output, this.#file.version));
      await readContents(earlier, {
        onLibrary: (code) => file.writer.writeFunction(code),
        onKey: (item) => {
          const { entry, database, key, keyLength } = item;
          const { type, expiresAt } = entry;
          if (resolver.hold(ORIGIN, item, () => ({ payload: entry.dump(), expiresAt }))) {
            const slot = item.getSlot(this.#targetPlacement);
            const counted = { database, key, keyLength, slot, type, expiresAt };
            return this.stats.remove(counted, entry.valueEnd - entry.valueStart);
          }
          file.writer.copyKey(entry, entry.database, expiresAt);
          file.writer.writeValue(entry);
        },
        afterBatch: async () => {
          if (this.#options.signal?.aborted)
            throw new BackupError('INTERRUPTED', 'the operation was aborted');
          await file.drain();
        },
      });
      await rm(earlier);
      return file;
    } catch (cause) {
      throw cause instanceof BackupError ? cause : createFileError(earlier, cause);
    }
  }

  #writeResolved(file: KeyFile, key: ResolvedKey): void {
    const value = key.payload.subarray(1, -DUMP_FOOTER_BYTES);
    const type = key.payload.readUInt8();
    const slot = getSlot(this.#targetPlacement, key);
    file.writeKey({ type }, key, key.expiresAt);
    file.writeBytes(value);
    this.stats.add({ ...key, keyLength: key.key.length, slot, type }, value.length, false);
  }
}

function getSlot(placement: KeyPlacement, { database, key }: ClientKey): number {
  return placement.getKeySlot(Buffer.from(key, 'latin1'), database);
}
