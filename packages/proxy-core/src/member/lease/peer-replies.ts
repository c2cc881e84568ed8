// The reply to UMCTL YIELD, with which a promoted replica's proxy asks the old master's proxy to stop serving.

import { parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import type { Outcome } from '@undermoon/runtime';
import type { Position } from './position.ts';
import type { OpenReadLease, YieldReply } from './takeover.ts';

/**
 * Parses an array of replication ID and offset, which is empty or has nulls if the master has nothing to replicate. Each
 * open read lease adds an element with its remaining time and its replica.
 */
export function parseYieldReply(reply: Outcome<RespValue, string>): YieldReply {
  if (reply.ok) {
    const { value } = reply;
    if (value.type === 'array') {
      const readLeases = value.items.slice(2).map(parseReadLease);
      const position = parsePosition(value.items);
      return { kind: 'yielded', position, ...(readLeases.length > 0 && { readLeases }) };
    }
  } else if (reply.code === 'ERROR_REPLY') {
    // The proxy has newer metadata, or is still draining commands.
    if (/^(?:OLD_EPOCH|TRYAGAIN)/.test(reply.message)) return { kind: 'busy' };
  } else if (reply.code !== 'CONNECT_REFUSED') return { kind: 'timeout' };
  // A refused connection, another error or a malformed reply. Unlike after a timeout, waiting would not help.
  return { kind: 'unavailable' };
}

function parseReadLease(item: RespValue): OpenReadLease {
  const [leftMs, node] = (getReplyText(item) ?? '').split(' ');
  return { node: parseNodeAddress(node), leftMs: Number(leftMs) };
}

/** Parses a replication ID and an offset. */
export function parsePosition([history, offset]: readonly RespValue[]): Position | null {
  if (history?.type !== 'bulk' || offset?.type !== 'integer') return null;
  return { history: getReplyText(history) ?? '', offset: Number(offset.value) };
}
