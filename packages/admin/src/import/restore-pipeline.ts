import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';

import type { NodeMeta } from '@undermoon/cluster-meta';
import {
  buildFormatProbe,
  buildRestorePayload,
  detectDumpFormat,
  type DumpFormat,
} from '@undermoon/migration';

import { AdminError } from '../errors.ts';
import type { ImportClient } from './import-client.ts';
import type { RdbKey } from './rdb-files.ts';

const BUFFER_BYTES = 512 * 1024;
/** The replica may catch up after this many bytes. If it fell too far behind, it would need a full sync. */
const UNREPLICATED_BYTES_MAX = 16 * 1024 * 1024;
const REPLICA_WAIT_MS = 1000;

/** Finds out which RESTORE payloads a server accepts. */
export async function fetchDumpFormat(client: ImportClient): Promise<DumpFormat> {
  let sample;
  for (const command of buildFormatProbe(randomUUID())) {
    const reply = await client.call(...command);
    if (reply.type === 'array') sample = reply.items[1];
  }
  if (sample?.type === 'bulk') return detectDumpFormat(sample.value);
  throw new AdminError('IMPORT', `${client.address} sent an unexpected reply to DUMP`);
}

/** Collects the RESTORE commands for one master in a buffer, and sends them with one write. */
export class RestorePipeline {
  readonly client: ImportClient;
  readonly #format: DumpFormat;
  readonly #hasReplica: boolean;
  #bytes = Buffer.allocUnsafe(BUFFER_BYTES);
  /** The unsent commands start here. */
  #start = 0;
  /** The key of each unsent command, and its end relative to `#start`. */
  #keys: string[] = [];
  #ends: number[] = [];
  #unreplicatedBytes = 0;

  constructor(node: NodeMeta, client: ImportClient, format: DumpFormat) {
    this.client = client;
    this.#format = format;
    this.#hasReplica = node.sync?.state === 'in-sync';
  }

  /** @throws AdminError IMPORT if the server cannot represent the value */
  buildPayload({ key, entry }: RdbKey): Buffer {
    const payload = buildRestorePayload(key, entry, this.#format);
    if (typeof payload === 'string') throw new AdminError('IMPORT', payload);
    return payload;
  }

  /** Adds a command that stores the item's value under a latin1 name. `expiresAt` is Unix milliseconds, or 0. */
  add(item: RdbKey, name: string, expiresAt: number, isReplacing: boolean): void {
    // Strings are the same in all formats, so they need no intermediate copy.
    const payload = item.entry.kind === 'string' ? null : this.buildPayload(item);
    const size = payload?.length ?? item.entry.dumpBytes;
    const head = `*${isReplacing ? 6 : 5}\r\n$7\r\nRESTORE\r\n${toBulk(name)}${toBulk(`${expiresAt}`)}$${size}\r\n`;
    const tail = isReplacing ? REPLACING_TAIL : TAIL;
    let at = this.#reserve(head.length + size + tail.length);
    at += this.#bytes.write(head, at, 'latin1');
    if (payload === null) item.entry.writeDump(this.#bytes, at);
    else this.#bytes.set(payload, at);
    this.#bytes.set(tail, at + size);
    this.#keys.push(item.key);
  }

  /**
   * Sends the added commands. More can be added while they are in flight.
   * @returns The number of commands that succeeded. `onError` is called for the others.
   */
  async flush(onError: (key: string, error: string) => void): Promise<number> {
    const [keys, ends] = [this.#keys, this.#ends];
    [this.#keys, this.#ends] = [[], []];
    const bytes = this.#bytes.subarray(this.#start, (this.#start += ends.at(-1) ?? 0));
    let count = 0;
    (await this.client.tryCallAll(bytes, ends)).forEach((result, i) => {
      if (result.ok) count += 1;
      else onError(keys[i] ?? '', result.message);
    });
    this.#unreplicatedBytes += bytes.length;
    if (this.#unreplicatedBytes > UNREPLICATED_BYTES_MAX) await this.waitForReplica();
    return count;
  }

  /** Gives the replica time to catch up. One that does not only slows the import. */
  async waitForReplica(): Promise<void> {
    this.#unreplicatedBytes = 0;
    if (this.#hasReplica) await this.client.tryCall('WAIT', '1', `${REPLICA_WAIT_MS}`);
  }

  /** Returns the offset for the next command. */
  #reserve(size: number): number {
    const unsent = this.#ends.at(-1) ?? 0;
    if (this.#start + unsent + size > this.#bytes.length) {
      const bytes = Buffer.allocUnsafe(unsent + size + BUFFER_BYTES);
      this.#bytes.copy(bytes, 0, this.#start, this.#start + unsent);
      [this.#bytes, this.#start] = [bytes, 0];
    }
    this.#ends.push(unsent + size);
    return this.#start + unsent;
  }
}

const TAIL = Buffer.from(`\r\n${toBulk('ABSTTL')}`);
const REPLACING_TAIL = Buffer.from(`\r\n${toBulk('ABSTTL')}${toBulk('REPLACE')}`);

function toBulk(text: string): string {
  return `$${text.length}\r\n${text}\r\n`;
}
