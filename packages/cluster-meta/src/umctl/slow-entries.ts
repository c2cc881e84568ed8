import {
  AMOUNT,
  arrayOf,
  type JsonOutcome,
  objectOf,
  omissible,
  readJsonText,
} from '../json/form.ts';
import { TEXT, UNIX_SECONDS } from './proxy-report.ts';

/** Stands for arguments that the reader of a command may not see. */
export const REDACTED_ARGUMENT = '(redacted)';

/** A slow log entry in `UMCTL SLOWLOG ENTRIES` and `CALLERS`. Its texts are bytes, decoded as Latin-1. */
export interface SlowEntry {
  readonly id: number;
  /** Unix seconds. */
  readonly second: number;
  readonly durationUs: number;
  /** The command name and arguments, truncated as in Redis and without passwords. */
  readonly args: readonly string[];
  /** The same without values: only the names of the command and its keys. Proxies add it to their replies. */
  readonly redactedArgs?: readonly string[] | undefined;
  /** The client's `host:port`. */
  readonly client: string;
  /** The name from `CLIENT SETNAME`, or an empty string. */
  readonly clientName: string;
  /** Empty if the caller is unknown. The other fields are then as the Redis server saw the command. */
  readonly user: string;
}

const ENTRIES = arrayOf(
  objectOf<SlowEntry>({
    id: ['id', AMOUNT],
    second: ['second', UNIX_SECONDS],
    durationUs: ['duration_us', AMOUNT],
    args: ['args', arrayOf(TEXT, 32)],
    redactedArgs: ['redacted_args', omissible(arrayOf(TEXT, 32))],
    client: ['client', TEXT],
    clientName: ['client_name', TEXT],
    user: ['user', TEXT],
  }),
);

/** Encodes slow log entries as JSON. */
export function encodeSlowEntries(entries: readonly SlowEntry[]): string {
  return JSON.stringify(ENTRIES.write(entries));
}

/** Parses the result of `encodeSlowEntries`. */
export function parseSlowEntries(text: string): JsonOutcome<readonly SlowEntry[]> {
  return readJsonText(ENTRIES, text);
}
