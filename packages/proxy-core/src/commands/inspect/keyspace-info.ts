// Reads and translates the `db0:keys=…` lines of INFO. Managed servers number their databases differently from clients.
import { Buffer } from 'node:buffer';
import { toClientDatabase } from '@undermoon/slots/internal';
import type { ProxyContext } from '../../request/context.ts';

const DATABASE_LINE = /^db(\d+)(:keys=(\d+).*\r\n)/gm;

/**
 * Gives the databases in the INFO reply of backend `target` the numbers that clients use, and omits the bookkeeping
 * database. Other proxies do so themselves, and the databases of an upstream are reported as they are.
 */
export function toClientInfo(
  { options, table }: Pick<ProxyContext, 'options' | 'table'>,
  target: number,
  info: Buffer,
): Buffer {
  if (options.upstream !== null || target >= table.peerStart) return info;
  const text = info.toString('latin1').replace(DATABASE_LINE, (_, number: string, rest: string) => {
    const database = toClientDatabase(Number(number));
    return database === null ? '' : `db${database}${rest}`;
  });
  return Buffer.from(text, 'latin1');
}

/** Returns the databases that have keys according to an INFO reply. */
export function listDatabases(info: Buffer): number[] {
  const lines = [...info.toString('latin1').matchAll(DATABASE_LINE)];
  return lines.filter((line) => line[3] !== '0').map((line) => Number(line[1]));
}
