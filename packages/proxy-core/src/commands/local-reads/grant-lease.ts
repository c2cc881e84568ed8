// The master's side of a read lease. The control plane grants it, and this event loop adds the keys that are marked.
import { Buffer } from 'node:buffer';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import type { ConnectionGate } from '../../backend/connection-gate.ts';
import type { KeyLocks } from '../../event-loop/key-locks.ts';
import { KEY_COUNT } from '../../event-loop/key-marks.ts';
import { addMarked, ALL_KEYS, decodeHashes } from '../../protocol/notice.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { failClient } from '../../request/fail-client.ts';
import { findLocalServer } from '../atomic/shard-map.ts';

const REPLY_DENIED = Buffer.from(':0\r\n');
const REPLY_SYNTAX = errorReply(
  'ERR syntax error, expected UMCTL READLEASE <slot> <replica> <run ID> <epoch> <hashes>',
);
/** A longer list stands for all keys. */
const MARKED_MAX = 16_384;

/** Handles `UMCTL READLEASE`. The grant lists those of the hashes that are marked, or all such if they include `ALL_KEYS`. */
export function handleReadLease(client: Client, args: readonly Buffer[]): void {
  const [, , slot, replica, runId, epoch, hashes] = args;
  if (hashes === undefined || args.length > 7 || parseNodeAddress(String(replica)) === null)
    return client.reply(REPLY_SYNTAX);
  const { context } = client;
  const group = findLocalServer(context, Number(slot));
  const gate = group?.gate;
  if (group === undefined || !gate) return client.reply(REPLY_DENIED);
  // Without notices, each lease would make the writes wait for its end. The reply must not wait for the server.
  if (!gate.notices.isWorking) {
    gate.notices.probe();
    return client.reply(REPLY_DENIED);
  }
  const reserved = client.reserveReply();
  const request = [group.address, String(replica), String(runId), String(epoch)];
  grant(context, gate, request, decodeHashes(hashes)).then(
    (reply) => reserved.fill(reply),
    (error: unknown) => failClient(client, error),
  );
}

async function grant(
  { admin, loop }: ProxyContext,
  gate: ConnectionGate,
  request: readonly string[],
  asked: readonly number[],
): Promise<Buffer> {
  const reply = await new Promise<Buffer>((resolve) =>
    admin.execute(['UMCTL', 'READGRANT', ...request], resolve),
  );
  if (reply[0] !== 0x2b) return REPLY_DENIED;
  const marked = listMarked(gate, loop.keyLocks, asked);
  return Buffer.from(`${addMarked(reply.toString('latin1', 0, reply.length - 2), marked)}\r\n`);
}

/** Must run after the grant, from which on every write that is not marked yet gets a notice. */
function listMarked(gate: ConnectionGate, locks: KeyLocks, asked: readonly number[]): number[] {
  const { marks } = gate.unconfirmed;
  if (!gate.isOpen || !gate.isRelocked || gate.durability === 'async') return [ALL_KEYS];
  const hasMarks = gate.unconfirmed.needsChecks();
  if (!hasMarks && !locks.hasAny) return [];
  if (marks.has(marks.everyKey) || locks.hasWholeShard(marks)) return [ALL_KEYS];
  const isMarked = (hash: number): boolean =>
    hash >= 0 && hash < KEY_COUNT && (marks.has(hash) || locks.mayForbid(marks, hash));
  if (!asked.includes(ALL_KEYS)) return asked.filter(isMarked);
  const marked: number[] = [];
  for (let hash = 0; hash < KEY_COUNT; hash++) if (isMarked(hash)) marked.push(hash);
  return marked.length > MARKED_MAX ? [ALL_KEYS] : marked;
}
