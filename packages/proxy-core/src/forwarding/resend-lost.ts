import {
  COMMAND_FLAG,
  findKeys,
  hasFlag,
  isScriptCall,
  KeyPositions,
  resolveCommand,
  wordAt,
} from '@undermoon/commands';
import { RequestScanner } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import type { LostUnit } from '../backend/resend-rules.ts';
import {
  execAbortReply,
  REPLY_CROSSSLOT,
  REPLY_SLOT_DOWN,
  REPLY_TRANSACTION_APART,
} from '../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { failedUnit, type FailedReply } from '../backend/lost-replies.ts';
import type { Client, ProxyContext } from '../request/proxy-context.ts';
import { loadInto } from './script-loading.ts';
import { slotRefusal } from './moved-reply.ts';

/** Where a reply will come from: a server; or the reply itself, if it is known already. */
type Place = BackendConnection | Buffer;

/** A client whose commands are sent again. */
export interface Resender extends ReplySink {
  readonly whole: Client;
  /** The client's connection to a server. */
  connectionTo(group: BackendGroup, protocol: 2 | 3): BackendConnection;
  /**
   * The last `places.length` replies that `source` owes this client will come from these places instead, in this
   * order.
   */
  reassign(source: BackendConnection, places: readonly Place[]): void;
}

/**
 * Sends the last commands again for which `source` owes a client replies, by the present routing table. The order of
 * the client's replies stays the same, and so does that of the commands for each server.
 */
export function resendLost(
  resender: Resender,
  source: BackendConnection,
  units: readonly LostUnit<ReplySink>[],
  failed: FailedReply<ReplySink>[],
): void {
  const router = new Router(resender.whole.context.options.limits);
  const places: Place[] = [];
  // Sinks that stay with their connection get the commands again, so they have to forget them first.
  for (const { sink } of units) sink.forgetLast?.();
  for (const unit of units) {
    if (unit.sink.replan?.() === true) continue;
    const place = sendAgain(resender, source, unit, router);
    const isKnown = place instanceof Uint8Array;
    if (unit.sink.isPart !== true) places.push(place);
    else if (isKnown) failed.push(failedUnit(unit));
  }
  if (places.some((place) => place !== source)) resender.reassign(source, places);
}

function sendAgain(
  resender: Resender,
  source: BackendConnection,
  unit: LostUnit<ReplySink>,
  router: Router,
): Place {
  const { context } = resender.whole;
  const routes = unit.sink.isPart === true ? (context.splitBy ?? context) : context;
  const route = router.find(routes, unit);
  // The parts of a split command that have no keys go to the servers of the client's port.
  const { groups } = route.target === null ? context : routes;
  const group = route.refusal === null ? groupOf(groups, source, route.target) : undefined;
  if (group === undefined) return route.refusal ?? REPLY_SLOT_DOWN;
  const { protocol, isPeer } = source.options;
  const isSame = group.connections().includes(source);
  const connection = isSame ? source : resender.connectionTo(group, protocol);
  // Another proxy expects values as clients send them, but a server gets them compressed.
  const isOtherForm = context.compression !== null && connection.options.isPeer !== isPeer;
  if (isOtherForm) return lossReply(source, failedUnit(unit).loss);
  if (route.hasSeveralSlots && connection.options.isPeer) {
    return unit.sink.sendPacked?.(connection) === true ? connection : REPLY_CROSSSLOT;
  }
  if (route.digest !== '') loadInto(resender.whole, group, connection, route.digest);
  if (resendOver(resender, connection, unit)) return connection;
  return lossReply(connection, failedUnit(unit).loss);
}

/**
 * Sends commands over a connection. For another proxy they are also kept with its replies, because those may be
 * redirections.
 */
function resendOver(
  resender: Resender,
  connection: BackendConnection,
  unit: LostUnit<ReplySink>,
): boolean {
  const { whole } = resender;
  const { sink, bytes, count } = unit;
  if (sink !== resender && sink.forgetLast === undefined) return connection.resend(unit);
  if (!connection.options.isPeer) return connection.resend({ ...unit, sink: resender });
  const replies = whole.context.redirects.repliesOf(whole, connection);
  if (!connection.resend({ ...unit, sink: replies })) return false;
  replies.keep(bytes, 0, bytes.length, count);
  return true;
}

/** A command without keys stays with its server. */
function groupOf(
  groups: readonly BackendGroup[],
  source: BackendConnection,
  target: number | null,
): BackendGroup | undefined {
  if (target !== null) return groups[target];
  return groups.find(({ address }) => address === source.options.address);
}

/** Where commands go, according to the routing table. */
interface Route {
  /** The index of the server; null: any will do. */
  readonly target: number | null;
  readonly refusal: Buffer | null;
  /** Whether the keys are in several slots. All of them are at the target. */
  readonly hasSeveralSlots: boolean;
  /** The digest of the script that is run; empty: there is none. */
  readonly digest: string;
}

class Router {
  readonly #scanner: RequestScanner;
  readonly #keys = new KeyPositions();

  constructor(limits: ProxyContext['options']['limits']) {
    this.#scanner = new RequestScanner(limits);
  }

  find(context: ProxyContext, { bytes, count }: LostUnit<ReplySink>): Route {
    const scanner = this.#scanner;
    const slots = new Set<number>();
    let digest = '';
    let needsOwner = false;
    for (let pos = 0; pos < bytes.length;) {
      pos = scanner.scan(bytes, pos, bytes.length);
      if (pos < 0) break;
      const id = resolveCommand(bytes, scanner);
      if (id < 0 || findKeys(id, bytes, scanner, this.#keys) <= 0) continue;
      this.#addSlots(bytes, slots);
      needsOwner ||= !hasFlag(id, COMMAND_FLAG.READONLY);
      if (isScriptCall(id)) {
        digest = wordAt(bytes, scanner, 1);
      }
    }
    const hasSeveralSlots = slots.size > 1;
    const [slot] = slots;
    if (slot === undefined) return { target: null, refusal: null, hasSeveralSlots, digest };
    // Only commands that read may go to copies.
    const table = needsOwner ? context.owners : context.table;
    const target = table.slots[slot] ?? -1;
    const isTogether = [...slots].every((other) => table.slots[other] === target);
    const apart = count > 1 ? execAbortReply(REPLY_TRANSACTION_APART) : REPLY_CROSSSLOT;
    const refusal = slotRefusal(context, slot, needsOwner) ?? (isTogether ? null : apart);
    return { target, refusal, hasSeveralSlots, digest };
  }

  #addSlots(bytes: Buffer, slots: Set<number>): void {
    const { argStart, argEnd } = this.#scanner;
    for (let i = 0; i < this.#keys.count; i++) {
      const index = this.#keys.indexes[i] ?? 0;
      slots.add(keySlot(bytes, argStart[index] ?? 0, argEnd[index] ?? 0));
    }
  }
}
