// The reply to UMCTL YIELD, with which a promoted replica's proxy asks the old master's proxy to stop serving.

import { getReplyText, type RespValue } from '@undermoon/resp';
import type { Outcome } from '@undermoon/runtime';
import type { Position } from './position.ts';
import type { YieldReply } from './takeover.ts';

/** Parses an array of replication ID and offset, or an empty array if the master has nothing to replicate. */
export function parseYieldReply(reply: Outcome<RespValue, string>): YieldReply {
  if (reply.ok) {
    const { value } = reply;
    if (value.type === 'array') return { kind: 'yielded', position: parsePosition(value.items) };
  } else if (reply.code === 'ERROR_REPLY') {
    // The proxy has newer metadata, or is still draining commands.
    if (/^(?:OLD_EPOCH|TRYAGAIN)/.test(reply.message)) return { kind: 'busy' };
  } else if (reply.code !== 'CONNECT_REFUSED') return { kind: 'timeout' };
  // A refused connection, another error or a malformed reply. Unlike after a timeout, waiting would not help.
  return { kind: 'unavailable' };
}

/** Parses a replication ID and an offset. */
export function parsePosition([history, offset]: readonly RespValue[]): Position | null {
  if (history?.type !== 'bulk' || offset?.type !== 'integer') return null;
  return { history: getReplyText(history) ?? '', offset: Number(offset.value) };
}
