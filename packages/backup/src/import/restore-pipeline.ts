import { Buffer } from 'node:buffer';

import type { NodeMeta } from '@undermoon/cluster-meta';
import type { ClientKey } from '@undermoon/migration';
import { buildRestorePayload, type DumpFormat } from '@undermoon/migration/internal';

import type { ImportClient } from './import-client.ts';
import type { RdbKey } from './rdb-files.ts';

const BUFFER_BYTES = 512 * 1024;
/** The replicas may catch up after this many bytes. One that fell too far behind would need a full sync. */
const UNREPLICATED_BYTES_MAX = 16 * 1024 * 1024;
const REPLICA_WAIT_MS = 1000;
/** Room for all of a command but its key and its value. */
const FRAMING_BYTES_MAX = 256;
/** What RESTORE replies where SET NX replies null. */
const KEY_EXISTS = 'BUSYKEY Target key name already exists.';

/** Collects the writes for one master in a buffer, and sends them with one write. */
export class RestorePipeline {
  readonly client: ImportClient;
  readonly #format: DumpFormat;
  readonly #replicaCount: number;
  #bytes = Buffer.allocUnsafe(BUFFER_BYTES);
  /** The unsent commands are between these offsets. */
  #start = 0;
  #end = 0;
  /** The key of each unsent command, and its end relative to `#start`. */
  #keys: ClientKey[] = [];
  #ends: number[] = [];
  #unreplicatedBytes = 0;

  constructor(node: NodeMeta, client: ImportClient, format: DumpFormat) {
    this.client = client;
    this.#format = format;
    this.#replicaCount = node.sync?.inSync.length ?? 0;
  }

  /**
   * Adds a command that stores the item's value under a latin1 name. `expiresAt` is Unix milliseconds, or 0.
   * @returns An error message if the server cannot represent the value, or else `null`.
   */
  add(item: RdbKey, name: string, expiresAt: number, isReplacing: boolean): string | null {
    const { valueBytes, plainStringStart: start, valueEnd } = item.entry;
    if (start === -1) return this.addRestore(item, item.entry.dump(), name, expiresAt, isReplacing);
    // SET saves a checksum and a copy here, on the master and on its replicas.
    this.#begin('SET', 3 + (expiresAt > 0 ? 2 : 0) + (isReplacing ? 0 : 1), name, valueEnd - start);
    this.#writeBytes(valueBytes, start, valueEnd);
    if (expiresAt > 0) this.#writeBulk('PXAT').#writeBulk(`${expiresAt}`);
    if (!isReplacing) this.#writeBulk('NX');
    this.#finish(item);
    return null;
  }

  /** Like `add`, for a DUMP payload. */
  addRestore(
    item: ClientKey,
    dump: Buffer,
    name: string,
    expiresAt: number,
    isReplacing: boolean,
  ): string | null {
    const payload = buildRestorePayload(item.key, dump, this.#format);
    if (typeof payload === 'string') return payload;
    this.#begin('RESTORE', isReplacing ? 6 : 5, name, payload.length);
    this.#writeBulk(`${expiresAt}`).#writeBytes(payload, 0, payload.length).#writeBulk('ABSTTL');
    if (isReplacing) this.#writeBulk('REPLACE');
    this.#finish(item);
    return null;
  }

  /**
   * Sends the added commands. More can be added while they are in flight.
   * @returns The number of commands that succeeded. `onError` is called for the others.
   */
  async flush(onError: (key: ClientKey, error: string) => void): Promise<number> {
    const [keys, ends] = [this.#keys, this.#ends];
    [this.#keys, this.#ends] = [[], []];
    const bytes = this.#bytes.subarray(this.#start, this.#end);
    this.#start = this.#end;
    let count = 0;
    (await this.client.tryCallAll(bytes, ends)).forEach((result, i) => {
      const key = keys[i];
      if (result.ok && result.value.type !== 'null') count += 1;
      else if (key !== undefined) onError(key, result.ok ? KEY_EXISTS : result.message);
    });
    this.#unreplicatedBytes += bytes.length;
    if (this.#unreplicatedBytes > UNREPLICATED_BYTES_MAX) await this.#waitForReplicas();
    return count;
  }

  /** Gives the replicas time to catch up. One that does not only slows the import. */
  async #waitForReplicas(): Promise<void> {
    this.#unreplicatedBytes = 0;
    if (this.#replicaCount === 0) return;
    await this.client.tryCall('WAIT', `${this.#replicaCount}`, `${REPLICA_WAIT_MS}`);
  }

  #begin(command: string, argc: number, name: string, valueBytes: number): void {
    const size = FRAMING_BYTES_MAX + name.length + valueBytes;
    if (this.#end + size > this.#bytes.length) {
      const bytes = Buffer.allocUnsafe(this.#end - this.#start + size + BUFFER_BYTES);
      this.#end = this.#bytes.copy(bytes, 0, this.#start, this.#end);
      [this.#bytes, this.#start] = [bytes, 0];
    }
    this.#writeHeader('*', argc).#writeBulk(command).#writeBulk(name);
  }

  #finish(key: ClientKey): void {
    this.#keys.push(key);
    this.#ends.push(this.#end - this.#start);
  }

  #writeBytes(source: Buffer, start: number, end: number): this {
    this.#writeHeader('$', end - start);
    this.#end += source.copy(this.#bytes, this.#end, start, end);
    return this.#writeLine('');
  }

  #writeBulk(text: string): this {
    return this.#writeHeader('$', text.length).#writeLine(text);
  }

  #writeHeader(type: string, length: number): this {
    this.#bytes[this.#end++] = type.charCodeAt(0);
    return this.#writeLine(`${length}`);
  }

  /** For short strings, a loop is several times faster than `Buffer.write`, which `RespWriter` uses. */
  #writeLine(text: string): this {
    const bytes = this.#bytes;
    let at = this.#end;
    for (let i = 0; i < text.length; i++) bytes[at++] = text.charCodeAt(i);
    bytes[at++] = 13;
    bytes[at++] = 10;
    this.#end = at;
    return this;
  }
}
