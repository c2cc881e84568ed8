// Chooses the connection for commands that have been routed, and sends them. `mayRunLua` is false if the commands are
// known to contain no script.

import { lossReply } from '../backend/loss-reply.ts';
import { forwardOver } from './forward-over.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { forwardSampled } from './timed-call.ts';
import { findReadReplica } from './replica-reads.ts';
import { findWatchConnection } from './server-connection.ts';

/**
 * Sends the `count` commands in `bytes[start, end)` to the server with index `target`. All are in the shard of `slot`.
 */
export function forwardRun(
  client: Client,
  bytes: Buffer,
  start: number,
  end: number,
  target: number,
  slot: number,
  count: number,
  mayRunLua = true,
): void {
  const { context } = client;
  if (context.localReads?.forward(client, bytes, start, end, target, slot, count) === true) return;
  const backend = client.getBackend(context.groups[target]!, slot);
  // While writes are refused for lack of a replica, send the commands one by one, so that the reads still succeed.
  if (count > 1 && backend.options.gate?.acks.refusesWrites === true)
    return forwardEach(client, { bytes, start, end }, target, slot);
  context.counters[COMMANDS_PROCESSED]! += count;
  // The run includes the next command that the slow log samples.
  if (context.counters[COMMANDS_PROCESSED]! >= context.slowLog.nextAt) {
    forwardSampled(client, backend, { bytes, start, end }, count);
    return;
  }
  if (forwardOver(client, backend, bytes, start, end, count, mayRunLua)) return;
  const error = lossReply(backend, 'unreachable');
  for (let i = 0; i < count; i++) client.reply(error);
}

// Cold path: only while writes are refused.
function forwardEach(
  client: Client,
  { bytes, start, end }: Span,
  target: number,
  slot: number,
): void {
  for (let pos = start, next = start; pos < end; pos = next) {
    next = client.context.secondScanner.scan(bytes, pos, end);
    forwardRun(client, bytes, pos, next, target, slot, 1);
  }
}

/**
 * Sends one command. If the client watches keys on that server, the command uses the WATCH connection to stay in
 * order.
 * @param slot The command's slot, or `SLOT_NONE`.
 */
export function forwardOne(
  client: Client,
  span: Span,
  target: number,
  slot: number,
  mayRunLua = true,
): void {
  const { bytes, start, end } = span;
  const { context } = client;
  const master = context.groups[target]!;
  const replica = findReadReplica(client, master, slot);
  // Name the server for the plugins and diagnostics channels that observe the reply.
  client.tap?.noteServer((replica ?? master).name);
  if (replica !== null) return forwardSampled(client, client.getBackend(replica, slot), span, 1);
  const watched = findWatchConnection(client, master);
  if (watched !== null) {
    // A script was confined for this connection, so it must not run on another.
    if (!forwardOver(client, watched, bytes, start, end, 1))
      client.reply(lossReply(watched, 'unreachable'));
    return;
  }
  // The command has already been counted, and `forwardRun` counts it again.
  context.counters[COMMANDS_PROCESSED]!--;
  forwardRun(client, bytes, start, end, target, slot, 1, mayRunLua);
}
