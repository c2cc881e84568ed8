import { lossReply } from '../backend/loss-reply.ts';
import { forwardOver } from './forward-over.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import type { Client, Span } from '../request/proxy-context.ts';
import { forwardSampled } from './timed-call.ts';

/** Sends `bytes[start, end)`, which contain `count` commands, to the local server `target`. */
export function forwardRun(
  client: Client,
  bytes: Buffer,
  start: number,
  end: number,
  target: number,
  count: number,
): void {
  const { context } = client;
  const group = context.groups[target]!;
  context.counters[COMMANDS_PROCESSED]! += count;
  if (context.counters[COMMANDS_PROCESSED]! >= context.slowLog.nextAt) {
    forwardSampled(client, group, { bytes, start, end }, count);
    return;
  }
  const backend = client.backendOf(group);
  if (forwardOver(client, backend, bytes, start, end, count)) return;
  const error = lossReply(backend, 'unreachable');
  for (let i = 0; i < count; i++) client.reply(error);
}

/**
 * Sends one command. If the client watches keys, commands for their server go over the connection that watches them,
 * so that they stay in order.
 */
export function forwardOne(client: Client, { bytes, start, end }: Span, target: number): void {
  const { watching, tracking, context } = client;
  const isWatched = watching !== null && watching.address === context.groups[target]!.address;
  // If the client also tracks keys, all of its commands use that connection anyway.
  if (isWatched && tracking === null) {
    if (forwardOver(client, watching.connection, bytes, start, end, 1)) return;
  }
  // The command was counted when it came, and would be counted again.
  context.counters[COMMANDS_PROCESSED]!--;
  forwardRun(client, bytes, start, end, target, 1);
}
