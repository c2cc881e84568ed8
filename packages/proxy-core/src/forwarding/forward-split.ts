// Sends a cross-slot command such as MGET as several commands, whose replies `ReplyOrder` merges.
//
// Invariant: no later command for its keys overtakes a part. A backend may turn a part away although it serves some of
// its keys: a Redis Cluster node does so for several keys of a migrating slot, and another proxy for several slots of
// which one has moved. The client's next command waits for such a part. All other parts are pipelined.
//
// The target is negative for keys whose slot has no owner.
import type { CommandFrame } from '@undermoon/commands';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import {
  CommandSplitter,
  ReplyMerger,
  type SplitRoutes,
  type SplitRule,
} from '../protocol/command-splitter.ts';
import { REPLY_SLOT_DOWN } from '../protocol/replies.ts';
import type { Span } from '../request/client.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { getBackendKind } from '../routing/backend-kind.ts';
import { forwardOver } from './forward-over.ts';
import { findReadReplica } from './replica-reads.ts';
import { connectionFor } from './server-connection.ts';
import { startCommandTimer } from './timed-call.ts';

/** Sends one part, or replies in its place. Returns `false` to have it forwarded unchanged. */
export type SendPart = (backend: BackendConnection, part: Span) => boolean;

const splitter = new CommandSplitter();

/** Tells the splitter which keys of one client's command may share a part. */
class ClientRoutes implements SplitRoutes {
  readonly slots: Int16Array;
  readonly placement: ProxyContext['placement'];
  /** True once another proxy has been given a part with several slots. */
  hasPeerPart = false;
  readonly #client: Client;
  /** The context whose routing table routes the parts. */
  readonly #by: ProxyContext;
  /** True if a part for another proxy may span slots. The next command must then wait, which would slow a pipeline. */
  readonly #isAlone: boolean;

  constructor(client: Client, by: ProxyContext, maySpanSlots: boolean) {
    this.slots = by.slots;
    this.placement = by.placement;
    this.#client = client;
    this.#by = by;
    this.#isAlone = maySpanSlots && client.isAlone;
  }

  /** Tells the servers behind one backend apart, since another proxy may have several. */
  getShard(target: number, slot: number): number {
    return this.#by.groups[target]!.getShard(slot);
  }

  /**
   * Returns `true` if the backend needs a separate part for each slot. Sets `hasPeerPart` if another proxy does not.
   */
  isSingleSlot(target: number, slot: number): boolean {
    if (readsBySlot(this.#client)) return true;
    const { table, groups, loop } = this.#by;
    const kind = getBackendKind(table, target);
    if (!kind.isProxy || !this.#isAlone) return kind.isSingleSlot;
    // That proxy has not yet shown that it accepts several slots, or has recently rejected such a part.
    if (loop.runningMs < this.#client.getBackend(groups[target]!, slot).singleSlotUntilMs)
      return true;
    this.hasPeerPart = true;
    return false;
  }
}

/** Splits the command whose keys are in `context.keys`. The caller has checked for blocked slots and CLIENT PAUSE. */
export function forwardSplit(
  client: Client,
  frame: CommandFrame,
  span: Span,
  rule: SplitRule,
  sendPart: SendPart | null = null,
): void {
  const { context } = client;
  const id = client.session.lastCommand;
  const { blocks } = context.loop.arena;
  // `splitBy` has the routes that include other proxies as backends.
  const by = context.splitBy ?? context;
  // Whether several parts may go out as one request. With key tracking, CLIENT CACHING has to precede each part.
  const isBatched = sendPart === null && client.tracking === null && !readsBySlot(client);
  const routes = new ClientRoutes(client, by, isBatched);
  const merger = new ReplyMerger(rule, context.keys.count);
  const block = splitter.split(span.bytes, frame, context.keys, routes, merger, blocks);
  merger.timer = startCommandTimer(client, span, id);
  client.beginSplit(merger);
  // The parts lie back to back in `block`. Consecutive parts for one destination are sent as one request.
  let { start } = block;
  let count = 0;
  let mayBeOvertaken = routes.hasPeerPart;
  for (let part = splitter.firstPart; part !== null; part = part.next) {
    const { target, end } = part;
    // A backend that `redirectsPerCommand` is a Redis Cluster node.
    mayBeOvertaken ||= part.keyCount > 1 && getBackendKind(by.table, target).redirectsPerCommand;
    count++;
    if (isBatched && part.next?.destination === part.destination) continue;
    if (target < 0) client.reply(REPLY_SLOT_DOWN);
    else {
      const master = by.groups[target]!;
      const group = findReadReplica(client, master, part.slot) ?? master;
      const backend = connectionFor(client, group, part.slot);
      // The final `false` says that the parts contain no script.
      const isSent =
        sendPart?.(backend, { bytes: block.bytes, start, end }) === true ||
        forwardOver(client, backend, block.bytes, start, end, count, false);
      if (!isSent) client.reply(lossReply(backend, 'unreachable'));
    }
    start = end;
    count = 0;
  }
  blocks.release(block);
  client.endSplit();
  // Make the client's next command wait for these replies.
  if (mayBeOvertaken) client.holdInput();
}

/**
 * Checks whether each slot needs its own part, because it is read from a replica. The masters of one proxy can have
 * their replicas on different proxies.
 */
function readsBySlot({ session, context }: Client): boolean {
  return session.isReader && context.readerGroups.length > 0;
}
