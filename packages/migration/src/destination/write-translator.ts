import { Buffer } from 'node:buffer';
import { COMMAND_ID, resolveCommand } from '@undermoon/commands';
import { convertDump } from '@undermoon/replication-stream';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { DumpFormat } from './dump-format.ts';
import { quoteKey } from '../protocol/error-replies.ts';

const RESTORE_PAYLOAD_INDEX = 3;
/** The RDB versions of the servers that have XCFGSET: Redis 8.6 and later, but not Valkey. */
const STREAM_CONFIG_VERSIONS = { min: 13, max: 79 };
const PING = encodeCommand(['PING']);

/** Formats the error for a value that `convertDump` rejects. */
export function describeUnsupportedValue(key: Buffer, unsupported: string): string {
  const name = quoteKey(key.toString('latin1'));
  return `Cannot copy ${name}: it has ${unsupported}, which the destination cannot represent. Change or delete the key, or use a destination of the same product and version.`;
}

/** Rewrites the commands of a transfer for a destination of another version or product. */
export class WriteTranslator {
  /** The format that values are converted to, or `null` if they need no conversion. */
  format: DumpFormat | null = null;
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);

  /** Returns the same number of commands, or an error message if a value cannot be represented. */
  translate(pipeline: Buffer): Buffer | string {
    if (this.format === null) return pipeline;
    const parts: Buffer[] = [];
    let unchangedFrom = 0;
    for (let at = 0; at < pipeline.length;) {
      const end = this.#scanner.scan(pipeline, at, pipeline.length);
      if (end < 0) return 'Cannot copy a value: its command exceeds the protocol limits.';
      const command = this.#translateCommand(pipeline, this.format);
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
  #translateCommand(bytes: Buffer, format: DumpFormat): Buffer | string | null {
    const scanner = this.#scanner;
    const getArg = (i: number): Buffer => bytes.subarray(scanner.argStart[i], scanner.argEnd[i]);
    const id = resolveCommand(bytes, scanner);
    if (id !== COMMAND_ID.RESTORE) {
      const { min, max } = STREAM_CONFIG_VERSIONS;
      const lacksConfig = format.rdbVersion < min || format.rdbVersion > max;
      return lacksConfig && id === COMMAND_ID.XCFGSET ? PING : null;
    }
    const payload = getArg(RESTORE_PAYLOAD_INDEX);
    const converted = convertDump(payload, format.rdbVersion, format.isListpackPadded);
    if ('unsupported' in converted)
      return describeUnsupportedValue(getArg(1), converted.unsupported);
    if (converted.payload === payload) return null;
    const args = Array.from({ length: scanner.argc }, (_, i) => getArg(i));
    return encodeCommand(args.with(RESTORE_PAYLOAD_INDEX, converted.payload));
  }
}
