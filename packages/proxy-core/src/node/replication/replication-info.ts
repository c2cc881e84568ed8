import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';

/** What the proxy of a master says about the copy at a replica. */
export type CopyReport =
  /** So many milliseconds ago, the replica had everything that the master had. */
  | { readonly kind: 'copied'; readonly copiedMs: number }
  /** There is no such moment, or the proxy does not know this pair. */
  | { readonly kind: 'unsure' }
  /** The proxy does not tell, because it runs undermoon 0.6.2. */
  | { readonly kind: 'untold' };

/** No proxy has so many servers. */
const SERVERS_MAX = 64;

export function copyReportOf(
  reply: RespValue,
  master: NodeAddress,
  replica: NodeAddress,
): CopyReport {
  const lines = serverLinesOf(reply, master);
  // If a master has several replicas, its proxy tells about the first.
  const partner = lines?.find((line) => line.startsWith('replica:'));
  const isPair = lines?.includes('role:master') && partner?.startsWith(`replica:${replica}@`);
  if (lines === null || isPair !== true) return { kind: 'unsure' };
  const told = lines.find((line) => line.startsWith('copied_ms:'));
  if (told === undefined) return { kind: 'untold' };
  const digits = /^copied_ms:(\d{1,15})$/.exec(told)?.[1];
  return digits === undefined ? { kind: 'unsure' } : { kind: 'copied', copiedMs: Number(digits) };
}

/**
 * Whether a server has become a master, according to the proxy beside it. A proxy of undermoon 0.6.2 does not tell,
 * and counts as a yes.
 */
export function isMasterBy(reply: RespValue, node: NodeAddress): boolean {
  if (reply.type === 'error') return true;
  const lines = serverLinesOf(reply, node);
  if (lines?.includes('role:master') !== true) return false;
  const observed = lines.find((line) => line.startsWith('observed_role:'));
  return observed === undefined || observed === 'observed_role:master';
}

/** The lines about one server in a reply to UMCTL INFOREPL; null: there are none. */
export function serverLinesOf(reply: RespValue, node: NodeAddress): readonly string[] | null {
  const servers = reply.type === 'array' ? reply.items.slice(0, SERVERS_MAX) : [];
  return servers.map(linesOf).find((lines) => lines.includes(`node_address:${node}`)) ?? null;
}

function linesOf(server: RespValue): readonly string[] {
  return server.type === 'array' ? server.items.map((line) => textOf(line)?.trimEnd() ?? '') : [];
}
