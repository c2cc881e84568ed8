// The replies to UMCTL LEASE and UMCTL YIELD, which the proxies of a shard send to each other.

import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { Outcome } from '@undermoon/runtime';
import type { Position } from './position.ts';
import type { LeaseReply } from './shard-state.ts';
import type { YieldReply } from './takeover.ts';

/** Parses an array of lease duration, run ID, replication ID and offset. Anything else is not a grant. */
export function parseLeaseReply(reply: RespValue): LeaseReply {
  if (reply.type === 'error' && reply.value.startsWith('RESYNC ')) return 'resync';
  const [leaseMs, runId, ...rest] = getReplyItems(reply);
  const position = parsePosition(rest);
  if (leaseMs?.type !== 'integer' || runId?.type !== 'bulk' || position === null) return null;
  return { leaseMs: Number(leaseMs.value), runId: getReplyText(runId) ?? '', position };
}

/** Parses an array of replication ID and offset, or an empty array if the master has nothing to replicate. */
export function parseYieldReply(reply: Outcome<RespValue, string>): YieldReply {
  if (reply.ok) {
    const { value } = reply;
    if (value.type === 'array') return { kind: 'yielded', position: parsePosition(value.items) };
  } else if (reply.code === 'ERROR_REPLY') {
    if (/^(?:OLD_EPOCH|TRYAGAIN)/.test(reply.message)) return { kind: 'busy' };
  } else if (reply.code !== 'CONNECT_REFUSED') return { kind: 'timeout' };
  return { kind: 'unavailable' };
}

function parsePosition([history, offset]: readonly RespValue[]): Position | null {
  if (history?.type !== 'bulk' || offset?.type !== 'integer') return null;
  return { history: getReplyText(history) ?? '', offset: Number(offset.value) };
}
