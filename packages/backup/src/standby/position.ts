// A server's position is a key that changes in one MULTI with the log that it describes. So it is exact after any crash
// of this process, and each replica has its own.
import { Buffer } from 'node:buffer';

import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { tryParseJson } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import type { ArchivedConfig } from '../archive/layout.ts';
import { rewriteLog } from '../replay/rewrite-log.ts';
import { parseSelect } from '../replay/log-commands.ts';
import type { Point } from './points.ts';

/** A place in the archived log of a shard. */
export interface LogPlace {
  readonly replicationId: string;
  readonly offset: number;
  /** The timeline that led there, and the start of one of its segments up to `offset`, from which to list them. */
  readonly timeline: string;
  readonly listFrom: number;
}

/** How much of the archive a server has replayed. */
export interface Position extends LogPlace {
  /** The start of the server's replication ID while it has only replayed. See `StandbyShard`. */
  readonly lineage: string;
  /** The server database that the log has selected. */
  readonly database: number;
  /** The point that it was heading for. */
  readonly sequence: number;
  /** By run ID, the commands that each server had rejected before it had this data. Default: none. */
  readonly rejectedBefore?: Readonly<Record<string, number>>;
  /** The address of a server that has rejected commands since, so that the data differs from the primary's. */
  readonly rejectedBy?: string | undefined;
  /** The snapshot that was loaded to repair that. Loading it again would not help. */
  readonly repairedFrom?: string | undefined;
  /** Set while the standby stays before a break. */
  readonly hold?: Hold | undefined;
}

/** What a standby needs to be promoted at its position. The archive may expire it while the standby waits. */
export interface Hold {
  readonly reason: string;
  readonly point: Point;
  readonly config: ArchivedConfig;
  /** The rest of the shard's log, in Base64. */
  readonly tail: string;
}

export function parsePosition(text: string | null, lineage: string): Position | null {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only a standby of this cluster knows the lineage
  const position = tryParseJson(text ?? '') as Position | null | undefined;
  return position?.lineage === lineage ? position : null;
}

/** Returns the databases that whole commands select, in order. */
export function listSelected(log: Buffer): number[] {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const selected: number[] = [];
  for (let at = 0; at >= 0 && at < log.length;) {
    at = scanner.scan(log, at, log.length);
    const database = parseSelect(log, scanner);
    if (database !== null) selected.push(database);
  }
  return selected;
}

/**
 * Returns one transaction with a piece of the log, followed by commands in the bookkeeping database.
 * @param database Selected where the piece starts.
 */
export function encodeBatch(
  database: number,
  log: Buffer,
  bookkeeping: readonly (readonly (string | Buffer)[])[],
  settledBytes?: number,
): Buffer {
  return Buffer.concat([
    encodeCommand(['MULTI']),
    encodeCommand(['SELECT', `${database}`]),
    rewriteLog(log, settledBytes),
    encodeCommand(['SELECT', `${BOOKKEEPING_DATABASE}`]),
    ...bookkeeping.map((command) => encodeCommand(command)),
    encodeCommand(['EXEC']),
  ]);
}
