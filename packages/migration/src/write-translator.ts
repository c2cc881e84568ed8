import { Buffer } from 'node:buffer';
import { COMMAND_ID, KeyPositions, locateKeys, resolveCommand } from '@undermoon/commands';
import { convertDump } from '@undermoon/replication-stream';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { quoteKey } from './error-replies.ts';

/** The form of the DUMP payloads that a server can read. See `convertDump` of `@undermoon/replication-stream`. */
export interface DumpFormat {
  readonly rdbVersion: number;
  readonly isListpackPadded: boolean;
}

/** How the destination differs from the source. */
export interface WriteTranslation {
  /** The format of the destination. Values that it cannot read are converted. Default: no conversion. */
  readonly format?: DumpFormat | undefined;
  /** Prepended to every key that is written. `slots` then refers to the prefixed keys. Default: none. */
  readonly keyPrefix?: string | undefined;
}

const DUMP_FOOTER_BYTES = 10;
const RESTORE_PAYLOAD_INDEX = 3;
/** The RDB versions of the servers that have XCFGSET: Redis 8.6 and later, but not Valkey. */
const STREAM_CONFIG_VERSIONS = { min: 13, max: 79 };
const PING = encodeCommand(['PING']);

/** The size of a stream value whose encoding depends on `DumpFormat.isListpackPadded`. */
export const FORMAT_SAMPLE_BYTES = 16_378;

/** Detects a server's format from its DUMP of a stream that has a value of `FORMAT_SAMPLE_BYTES` bytes. */
export function detectDumpFormat(sample: Buffer): DumpFormat {
  const rdbVersion = sample.readUInt16LE(sample.length - DUMP_FOOTER_BYTES);
  const padded = convertDump(sample, rdbVersion, true);
  return { rdbVersion, isListpackPadded: 'payload' in padded && padded.payload === sample };
}

/** Formats the error for a value that `convertDump` rejects. */
export function describeUnsupportedValue(key: Buffer, unsupported: string): string {
  const name = quoteKey(key.toString('latin1'));
  return `Cannot copy ${name}: it has ${unsupported}, which the destination cannot represent. Change or delete the key, or use a destination of the same product and version.`;
}

/** Rewrites the commands of a transfer for a destination of another version or product, or with a key prefix. */
export class WriteTranslator {
  readonly #format: DumpFormat | undefined;
  readonly #prefix: Buffer;
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #positions = new KeyPositions();

  constructor({ format, keyPrefix = '' }: WriteTranslation) {
    this.#format = format;
    this.#prefix = Buffer.from(keyPrefix, 'latin1');
  }

  /** Returns the same number of commands, or an error message if a value cannot be represented. */
  translate(pipeline: Buffer): Buffer | string {
    if (this.#format === undefined && this.#prefix.length === 0) return pipeline;
    const parts: Buffer[] = [];
    let unchangedFrom = 0;
    for (let at = 0; at < pipeline.length;) {
      const end = this.#scanner.scan(pipeline, at, pipeline.length);
      if (end < 0) return 'Cannot copy a value: its command exceeds the protocol limits.';
      const command = this.#translateCommand(pipeline);
      if (typeof command === 'string') return command;
      if (command !== null) {
        parts.push(pipeline.subarray(unchangedFrom, at), command);
        unchangedFrom = end;
      }
      at = end;
    }
    if (unchangedFrom === 0) return pipeline;
    return Buffer.concat([...parts, pipeline.subarray(unchangedFrom)]);
  }

  /** Returns `null` if the scanned command needs no change. */
  #translateCommand(bytes: Buffer): Buffer | string | null {
    const scanner = this.#scanner;
    const format = this.#format;
    const getArg = (i: number): Buffer => bytes.subarray(scanner.argStart[i], scanner.argEnd[i]);
    const id = resolveCommand(bytes, scanner);
    const replaced = new Map<number, Buffer>();
    if (format !== undefined && id === COMMAND_ID.RESTORE) {
      const payload = getArg(RESTORE_PAYLOAD_INDEX);
      const converted = convertDump(payload, format.rdbVersion, format.isListpackPadded);
      if ('unsupported' in converted)
        return describeUnsupportedValue(getArg(1), converted.unsupported);
      if (converted.payload !== payload) replaced.set(RESTORE_PAYLOAD_INDEX, converted.payload);
    } else if (format !== undefined && getArg(0).toString() === 'XCFGSET') {
      const { min, max } = STREAM_CONFIG_VERSIONS;
      if (format.rdbVersion < min || format.rdbVersion > max) return PING;
    }
    for (const index of this.#prefix.length === 0 ? [] : this.#locateKeys(id, bytes))
      replaced.set(index, Buffer.concat([this.#prefix, getArg(index)]));
    if (replaced.size === 0) return null;
    return encodeCommand(
      Array.from({ length: scanner.argc }, (_, i) => replaced.get(i) ?? getArg(i)),
    );
  }

  #locateKeys(id: number, bytes: Buffer): Iterable<number> {
    const positions = this.#positions;
    // Unknown commands of the source are never replayed. Those that write parts of a value start with its key.
    if (id < 0 || locateKeys(id, bytes, this.#scanner, positions) < 0) return [1];
    return positions.indexes.slice(0, positions.count);
  }
}
