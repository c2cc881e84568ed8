// Routes a client's commands again after their backend connection was lost, possibly to a new master.
// `backend/resend-rules.ts` has already chosen those that are safe to resend.
//
// `source` is the lost connection.
import { COMMAND_FLAG, findKeys, hasFlag, KeyPositions, resolveCommand } from '@undermoon/commands';
import { encodeCommand, RequestScanner } from '@undermoon/resp';
import type { LostUnit } from '../backend/resend-rules.ts';
import {
  execAbortReply,
  getBulkPayload,
  REPLY_CROSS_SHARD_TRANSACTION,
  REPLY_CROSSSLOT,
  REPLY_SLOT_DOWN,
  splitElements,
} from '../protocol/replies.ts';
import { splitBySlot } from '../protocol/split-command.ts';
import type { Binding } from '../protocol/binding.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { toFailedReply, type FailedReply } from '../backend/lost-replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { readsErrors } from './escaped-errors.ts';
import { prepareScripts } from './prepare-scripts.ts';
import { checkSlotServed } from './moved-reply.ts';
import { findReadReplica } from './replica-reads.ts';
import { findDiscoveredKeys, resolveDiscovered } from '../protocol/discovered-command.ts';
import { getKeySlots, getWholeCommandSlot } from './shard-slots.ts';

/** The connection that will deliver a reply, or the reply itself if it is already known. */
type ReplyTarget = BackendConnection | Buffer;

export interface ReroutedSink extends ReplySink {
  /** Returns where to resend a command that has no keys to be routed by, and is not tied to its original server. */
  reroute?(): BackendGroup | undefined;
}

/** A client whose commands can be resent. */
export interface ResendingClient extends ReplySink {
  readonly underlying: Client;
  /** Returns the client's connection to a server. */
  connectionTo(
    group: BackendGroup,
    slot: number,
    protocol: 2 | 3,
    binding: Binding,
  ): BackendConnection;
  /** Replaces the last `targets.length` pending replies from `source` with these targets, in order. */
  reassign(source: BackendConnection, targets: readonly (readonly ReplyTarget[])[]): void;
}

/**
 * Resends a client's last in-flight commands from `source`, using the current routing table. Preserves both the
 * order of the replies and the order of the commands for each server.
 * @param failed Receives the parts that could not be resent, whose sinks the caller must notify.
 */
export function resendLost(
  resender: ResendingClient,
  source: BackendConnection,
  units: readonly LostUnit<ReplySink>[],
  failed: FailedReply<ReplySink>[],
): void {
  const router = new Router(resender.underlying);
  const targets: ReplyTarget[][] = [];
  for (const unit of units) {
    // With `true`, the sink routes its command again by itself.
    if (unit.sink.replan?.(source) === true) continue;
    const sent = splitAgain(resender, unit).map((bytes) =>
      resendUnit(resender, source, { ...unit, bytes }, router),
    );
    // A sink that collects parts has no entry of its own in the client's reply order, so it is told of a failure
    // directly.
    if (unit.sink.isPart !== true) targets.push(sent);
    else if (ArrayBuffer.isView(sent[0])) failed.push(toFailedReply(unit));
  }
  // The client's reply order needs an update only if some reply will no longer come from `source`.
  if (targets.some((sent) => sent.length > 1 || sent[0] !== source))
    resender.reassign(source, targets);
}

/** Divides a part of a split command, whose slots may now be on different servers. Other commands stay as they are. */
function splitAgain(
  resender: ResendingClient,
  { sink, bytes }: LostUnit<ReplySink>,
): readonly Buffer[] {
  // True if the reply goes to the client, directly or through a sink that only passes it on.
  const isRelayed = sink === resender || sink.isReplaceable === true;
  const { hasSplits, context } = resender.underlying;
  const plan = isRelayed && hasSplits ? splitBySlot(bytes, context.placement) : null;
  if (plan === null) return [bytes];
  const [name = '', ...keys] = splitElements(bytes).map(getBulkPayload);
  // The elements of the replies must keep the order of the keys.
  if (/^mget$/i.test(String(name))) return keys.map((key) => encodeCommand([name, key]));
  return plan.parts.map(({ command }) => command);
}

/** Sends a unit to the current owner of its slots. Returns the connection that will reply, or else the error reply. */
function resendUnit(
  resender: ResendingClient,
  source: BackendConnection,
  unit: LostUnit<ReroutedSink>,
  router: Router,
): ReplyTarget {
  const { context, hasSplits } = resender.underlying;
  // A part of a split command, such as MGET, is routed by `splitBy`, which also reaches the keys of other proxies.
  const mayBePart = unit.sink.isPart === true || (hasSplits && unit.count === 1);
  const routes = mayBePart ? (context.splitBy ?? context) : context;
  const route = router.find(routes, source.binding, unit);
  // Keyless parts of a split command go to the servers of the client's port.
  const { groups } = route.target === null ? context : routes;
  const chosen = unit.sink.reroute?.();
  const owner =
    chosen ?? (route.error === null ? findGroup(groups, source, route.target) : undefined);
  if (owner === undefined) return route.error ?? REPLY_SLOT_DOWN;
  // Reads that a replica has lost fall back to its master. The others use the replica that is selected by now.
  const mayUseReplica = owner.has(source) || source.state === 'connecting';
  const group = (mayUseReplica ? findReadReplica(resender.underlying, owner) : null) ?? owner;
  const { protocol, kind } = source.options;
  // If the server is still the same, the unit waits for `source` to reconnect, unless that has a substitute. Later
  // reads must then not overtake it.
  const substitute = source.findSubstitute?.() ?? null;
  if (substitute !== null) resender.owner?.holdInput?.();
  const connection = group.has(source)
    ? (substitute ?? source)
    : resender.connectionTo(group, group.pickSlot(route.slots), protocol, source.binding);
  // Another proxy expects uncompressed values, whereas a server expects compressed ones.
  const isOtherForm =
    context.compression !== null &&
    chosen === undefined &&
    connection.options.kind.decompressesValues !== kind.decompressesValues;
  if (isOtherForm) return lossReply(source, toFailedReply(unit).loss);
  // Another proxy accepts a transaction with several slots only as one UMCTL TRANSACTION request.
  if (route.slots.size > 1 && connection.options.kind.isSingleSlot) {
    return unit.sink.sendPacked?.(connection) === true ? connection : REPLY_CROSSSLOT;
  }
  const bytes = prepareScripts(resender.underlying, group, connection, unit.bytes);
  if (resendOver(resender, connection, { ...unit, bytes })) return connection;
  return lossReply(connection, toFailedReply(unit).loss);
}

/**
 * Resends commands on a connection. Their replies go to a sink that follows redirects where that is needed. Returns
 * `false` if they could not be sent.
 */
function resendOver(
  resender: ResendingClient,
  connection: BackendConnection,
  unit: LostUnit<ReplySink>,
): boolean {
  const { underlying } = resender;
  const { sink } = unit;
  // A sink that does more than pass replies on must stay with its command.
  if (sink !== resender && sink.isReplaceable !== true) return connection.resend(unit);
  if (!readsErrors(underlying, connection)) return connection.resend({ ...unit, sink: resender });
  const replies = underlying.context.redirects.getSink(underlying, connection);
  return connection.resend({ ...unit, sink: replies });
}

/** Returns the group for `target`. A keyless command stays on its original server. */
function findGroup(
  groups: readonly BackendGroup[],
  source: BackendConnection,
  target: number | null,
): BackendGroup | undefined {
  if (target !== null) return groups[target];
  return groups.find(({ address }) => address === source.options.address);
}

/** The destination of resent commands according to the routing table. */
interface Route {
  /** Index of the server, or `null` for keyless commands. */
  readonly target: number | null;
  /** The reply if the commands cannot be sent, such as MOVED or CROSSSLOT. Otherwise `null`. */
  readonly error: Buffer | null;
  readonly slots: ReadonlySet<number>;
}

/** Finds the slots and the server of encoded commands, with its own scanner, because a dispatch may be in progress. */
class Router {
  readonly #client: Client;
  readonly #scanner: RequestScanner;
  readonly #keys = new KeyPositions();

  constructor(client: Client) {
    this.#client = client;
    this.#scanner = new RequestScanner(client.context.options.limits);
  }

  find(context: ProxyContext, binding: Binding, { bytes, count }: LostUnit<ReplySink>): Route {
    const scanner = this.#scanner;
    const slots = new Set<number>();
    let needsOwner = false;
    for (let pos = 0; pos < bytes.length;) {
      pos = scanner.scan(bytes, pos, bytes.length);
      if (pos < 0) break;
      const id = resolveCommand(bytes, scanner);
      const wholeSlot = getWholeCommandSlot(this.#client, id, binding);
      if (wholeSlot >= 0) slots.add(wholeSlot);
      else if (!this.#addKeySlots(context, id, bytes, slots)) continue;
      needsOwner ||= id < 0 || !hasFlag(id, COMMAND_FLAG.READONLY);
    }
    const [slot] = slots;
    if (slot === undefined) return { target: null, error: null, slots };
    // Only read-only commands may go to replicas.
    const table = needsOwner ? context.owners : context.table;
    const target = table.slots[slot] ?? -1;
    const isTogether = [...slots].every((other) => table.slots[other] === target);
    // A unit of several commands is a transaction.
    const crossSlotError =
      count > 1 ? execAbortReply(REPLY_CROSS_SHARD_TRANSACTION) : REPLY_CROSSSLOT;
    const error =
      checkSlotServed(context, slot, needsOwner) ?? (isTogether ? null : crossSlotError);
    return { target, error, slots };
  }

  /** Returns `false` if the command has no keys. */
  #addKeySlots(
    { loop, placement }: ProxyContext,
    id: number,
    bytes: Buffer,
    slots: Set<number>,
  ): boolean {
    const scanner = this.#scanner;
    // For a command that the command table lacks, use the server's description with which it was sent.
    const discovered = id < 0 ? resolveDiscovered(loop.sentDiscovered, bytes, scanner) : undefined;
    const hasKeys = discovered
      ? findDiscoveredKeys(discovered, bytes, scanner, this.#keys) > 0
      : id >= 0 && findKeys(id, bytes, scanner, this.#keys) > 0;
    if (!hasKeys) return false;
    for (const slot of getKeySlots({ keys: this.#keys, placement }, scanner, bytes))
      slots.add(slot);
    return true;
  }
}
