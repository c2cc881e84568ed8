// The replies to UMCTL LEASE and UMCTL YIELD, which the two proxies of a shard send to each other.

import { getReplyText, type RespValue } from '@undermoon/resp';
import type { Position } from './position.ts';
import type { LeaseGrant } from './shard-state.ts';
import type { YieldReply } from './takeover.ts';

/** Parses an array of lease duration, run ID, replication ID and offset. Anything else is not a grant. */
export function parseLeaseReply(reply: RespValue): LeaseGrant | null {
  const [leaseMs, runId, ...rest] = reply.type === 'array' ? reply.items : [];
  const position = parsePosition(rest);
  if (leaseMs?.type !== 'integer' || runId?.type !== 'bulk' || position === null) return null;
  return { leaseMs: Number(leaseMs.value), runId: getReplyText(runId) ?? '', position };
}

/** Parses an array of replication ID and offset, or an empty array if the master has nothing to replicate. */
export function parseYieldReply(reply: RespValue): YieldReply {
  if (reply.type === 'array') return { kind: 'yielded', position: parsePosition(reply.items) };
  const isBusy = reply.type === 'error' && /^(?:OLD_EPOCH|TRYAGAIN)/.test(reply.value);
  return { kind: isBusy ? 'busy' : 'unavailable' };
}

function parsePosition([history, offset]: readonly RespValue[]): Position | null {
  if (history?.type !== 'bulk' || offset?.type !== 'integer') return null;
  return { history: getReplyText(history) ?? '', offset: Number(offset.value) };
}
