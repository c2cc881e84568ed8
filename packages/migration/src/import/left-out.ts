import { Buffer } from 'node:buffer';
import { quoteKey } from '../protocol/error-replies.ts';

/** A value or a write that the source of an import or a restore has, but its result lacks. */
export interface LeftOut {
  /** The database of the source, or `null` if no key is known. */
  readonly database: number | null;
  /** The key, decoded as UTF-8, or `null` if none is known. */
  readonly key: string | null;
  /** The name of the command if one write to the key is missing, or `null` if the entire value is. */
  readonly command: string | null;
  /** What is missing and why. */
  readonly message: string;
}

/** Describes a missing value, or a missing write if `command` is given. `key` is latin1. */
export function createLeftOut(
  { database, key }: { readonly database: number; readonly key: string },
  reason: string,
  command: string | null = null,
): LeftOut {
  const what = `${command === null ? 'the key' : `${command} on`} ${quoteKey(key)}`;
  const message = `left out ${what} of database ${database}: ${reason}`;
  return { database, key: Buffer.from(key, 'latin1').toString(), command, message };
}
