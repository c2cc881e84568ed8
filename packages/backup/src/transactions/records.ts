// Reads the records of transactions across shards. `transaction-record.ts` of the migration package defines them.
import { Buffer } from 'node:buffer';

import { getArgViews } from '@undermoon/commands';
import { TRANSACTION_PREFIX, type TransactionInfo } from '@undermoon/migration/internal';
import { readDumpElements } from '@undermoon/replication-stream';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { tryParseJson } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

/** The fields of a record's hash. */
export type RecordFields = ReadonlyMap<string, Buffer>;

/** The record of a participant that is prepared or has committed. */
export interface TransactionRecord {
  readonly info: TransactionInfo;
  /** The commands that it has yet to run, or `null` if it has committed. */
  readonly part: Buffer | null;
  readonly fields: RecordFields;
}

export function isRecordKey(serverDatabase: number, key: string): boolean {
  return serverDatabase === BOOKKEEPING_DATABASE && key.startsWith(TRANSACTION_PREFIX);
}

/** Returns the ID of the transaction in the key of a record. */
export function getTransactionId(key: string): string {
  return key.slice(TRANSACTION_PREFIX.length, key.lastIndexOf(':'));
}

/** @param elements Names and values, alternating. */
export function toFields(elements: readonly Buffer[]): RecordFields {
  const fields = new Map<string, Buffer>();
  for (const [i, value] of elements.entries())
    if (i % 2 === 1) fields.set(String(elements[i - 1]), value);
  return fields;
}

/** Returns no fields unless the DUMP payload is that of a hash. */
export function readDumpFields(payload: Buffer): RecordFields {
  const hash = readDumpElements(payload);
  return toFields(hash?.kind === 'hash' ? hash.elements : []);
}

/** Returns `null` for a refusal, and for anything that no proxy would have written. */
export function parseTransactionRecord(fields: RecordFields): TransactionRecord | null {
  const info = tryParseJson(fields.get('info')?.toString() ?? '');
  return isInfo(info) ? { info, part: fields.get('part') ?? null, fields } : null;
}

function isInfo(value: unknown): value is TransactionInfo {
  if (typeof value !== 'object' || value === null) return false;
  const { id, slot, shards, home, keys, database }: Record<string, unknown> = { ...value };
  return (
    typeof id === 'string' &&
    [slot, home ?? 0, database].every((one) => Number.isInteger(one)) &&
    Array.isArray(shards) &&
    shards.every((one) => Number.isInteger(one)) &&
    Array.isArray(keys) &&
    keys.every((key) => typeof key === 'string')
  );
}

/** Returns the arguments of each command, or `null` if the bytes are not whole commands. */
export function splitCommands(bytes: Buffer): Buffer[][] | null {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const commands: Buffer[][] = [];
  for (let at = 0, end = 0; at < bytes.length; at = end) {
    end = scanner.scan(bytes, at, bytes.length);
    if (end <= at) return null;
    if (scanner.argc > 0) commands.push(getArgViews(scanner, bytes));
  }
  return commands;
}

export function hasScripts(commands: Buffer): boolean {
  return splitCommands(commands)?.some(([name]) => /^(?:EVAL|FCALL)/i.test(String(name))) ?? false;
}

/** Returns the slots that name the other participants. */
export function listOthers({ shards, slot }: TransactionInfo): number[] {
  return shards.filter((other) => other !== slot);
}

/**
 * Returns what a prepared participant runs in order to commit, or `null` if that needs a home's record, which is missing.
 */
export function joinCommands(
  { info, part }: TransactionRecord,
  home: TransactionRecord | undefined,
): Buffer | null {
  if (info.home !== null && home === undefined) return null;
  return Buffer.concat([part, home?.fields.get(`back:${info.slot}`)].filter((one) => !!one));
}
