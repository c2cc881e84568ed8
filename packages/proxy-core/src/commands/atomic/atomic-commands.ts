// Commands, transactions and scripts whose keys are on several shards. See docs/design/transactions.md.
//
// Every event loop coordinates those of its own clients. The first one also takes part for the proxy's masters.
import type { NodeAddress, StuckTransaction } from '@undermoon/cluster-meta';
import type { LoopRequest } from '../../event-loop/loop-request.ts';
import { errorReply, REPLY_LOCKED } from '../../protocol/replies.ts';
import type { AtomicCommands } from '../../request/atomic.ts';
import type { ReservedReply } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { addToCounter, ATOMIC_COMMANDS } from '../../stats/loop-counters.ts';
import { Holds, type LoopServers } from './holds.ts';
import {
  decodeMessage,
  encodeMessage,
  LATER,
  parseRequest,
  type Request,
  type Response,
  splitBulks,
} from './messages.ts';
import type { Operation } from './operation.ts';
import { Participant } from './participant.ts';
import { findAwaitedSlot, Recovery } from './recovery.ts';
import type { Coordinator } from './run-batch.ts';
import { runDirectly } from './run-directly.ts';
import { Scheduler } from './scheduler.ts';
import { ShardLinks } from './shard-links.ts';

const INVALID = errorReply('ERR invalid arguments for UMCTL COMMIT');
const STUCK_MS = 1000;
const STUCK_LISTED_MAX = 16;

export class LoopAtomicCommands implements AtomicCommands<Client> {
  readonly #servers: LoopServers;
  readonly #coordinator: Coordinator;
  readonly #scheduler: Scheduler;
  /** `null` on all event loops but the first. */
  readonly #first: { holds: Holds; participant: Participant; recovery: Recovery } | null = null;
  /** For each other proxy's connection, the replies that are due, oldest first. */
  readonly #due = new WeakMap<Client, ReservedReply[]>();

  constructor(servers: LoopServers) {
    const { standalone: context, cluster } = servers;
    const links = new ShardLinks(context, (request) => this.#handle(request));
    this.#servers = servers;
    this.#coordinator = { context, links, hotKeys: new Map(), isStopped: false };
    this.#scheduler = new Scheduler(this.#coordinator);
    if (context.loopIndex > 0) return;
    const holds = new Holds(servers);
    const participant = new Participant(holds, cluster);
    this.#first = { holds, participant, recovery: new Recovery(holds, participant, links) };
  }

  get isAvailable(): boolean {
    const { options, table } = this.#servers.standalone;
    const isMember = options.upstream === null && table.clusterName !== null;
    return isMember && options.commitsAtomically !== 0 && this.#coordinator.links.isSupported;
  }

  /** True while something depends on timely ticks. */
  get isWaiting(): boolean {
    const { keyLocks } = this.#servers.cluster.loop;
    return !this.#scheduler.isIdle || keyLocks.hasWaiters || (this.#first?.holds.all.size ?? 0) > 0;
  }

  run(operation: Operation): void {
    addToCounter(this.#servers.cluster.counters, ATOMIC_COMMANDS, 1);
    this.#scheduler.add(operation);
  }

  receive(client: Client, args: readonly Buffer[]): void {
    const request = parseRequest(args.slice(2));
    if (request === null) return client.reply(INVALID);
    const due = this.#due.get(client) ?? [];
    this.#due.set(client, due);
    due.push(client.reserveReply());
    // The handler must not resume other clients in the middle of this one's dispatch.
    void Promise.resolve(request)
      .then((each) => this.#handle(each))
      .then((response) => due.shift()?.fill(encodeMessage([String(args[2])], response)));
  }

  async #handle(request: Request): Promise<Response> {
    const { table, loops, logger } = this.#servers.cluster;
    if (request.cluster !== table.clusterName) return LATER;
    try {
      if (request.verb === 'run') return await runDirectly(this.#servers, request);
      if (this.#first !== null) return await this.#first.participant.handle(request);
      const message = new Uint8Array(encodeMessage([], request));
      const response = await new Promise<Uint8Array | null>((resolve) =>
        loops.query({ kind: 'commit', message }, resolve),
      );
      return response === null ? LATER : decodeMessage('response', split(response));
    } catch (error) {
      logger.error({ verb: request.verb, error: String(error) }, 'a step of a transaction failed');
      return { status: 'unknown' };
    }
  }

  /** Handles the request `commit` from another event loop. */
  async relay(message: Uint8Array): Promise<Uint8Array | null> {
    if (this.#first === null) return null;
    return new Uint8Array(
      encodeMessage([], await this.#handle(decodeMessage('request', split(message)))),
    );
  }

  drain({ server, hashes, lent }: LoopRequest<'drain'>, callback: () => void): void {
    if (lent.length > 0) this.#servers.cluster.dedicated.suspendBlocked(server, new Set(lent));
    const keys = new Set(hashes);
    let remaining = 1;
    const onUnused = (): unknown => --remaining === 0 && callback();
    for (const connection of this.#servers.listConnections(server))
      if (
        connection.options.ignoresLocks !== true &&
        connection.locks.whenKeysUnused(keys, onUnused)
      )
        remaining++;
    onUnused();
  }

  onUnlocked({ relocked }: LoopRequest<'unlocked'>): void {
    const { gates, cluster } = this.#servers;
    if (relocked !== undefined) gates.get(relocked.server).markRelocked(relocked.tenure);
    cluster.loop.keyLocks.wake();
    cluster.loop.output.flush();
  }

  /** `callback` gets the error if the locks that exist now last too long, or else `null`. */
  awaitLocks(request: LoopRequest<'await-locks'>, callback: (error: string | null) => void): void {
    if (this.#first === null) callback(null);
    else
      this.#first.holds.awaitLocks(request, (isOver) =>
        callback(isOver ? null : REPLY_LOCKED.toString('latin1')),
      );
  }

  awaitHandover(server: NodeAddress | null, callback: (isOver: boolean) => void): void {
    if (this.#first === null || server === null) callback(true);
    else this.#first.holds.awaitHandover(server, callback);
  }

  /** Only the first event loop has any. The oldest come first. */
  listStuck(): StuckTransaction[] {
    const { runningMs } = this.#servers.cluster.loop;
    const stuck = [...(this.#first?.holds.all.values() ?? [])].flatMap((hold) => {
      const { state, sinceMs, keys, master } = hold;
      const waitedMs = Math.round(runningMs - sinceMs);
      if (state !== 'prepared' || waitedMs < STUCK_MS) return [];
      const awaitedSlot = findAwaitedSlot(hold, runningMs);
      if (awaitedSlot === null) return [];
      return { server: master.server.group.address, keyCount: keys.length, waitedMs, awaitedSlot };
    });
    return stuck.toSorted((a, b) => b.waitedMs - a.waitedMs).slice(0, STUCK_LISTED_MAX);
  }

  /** Called after a change of the routing table or of a permit. */
  onChange(): void {
    this.#first?.participant.onTableChange();
    this.#servers.cluster.loop.keyLocks.wake();
  }

  tick(): void {
    const { loop } = this.#servers.cluster;
    this.#first?.holds.tick();
    this.#first?.recovery.tick(loop.runningMs);
    loop.keyLocks.wake();
  }

  destroy(): void {
    this.#coordinator.isStopped = true;
    this.#first?.holds.destroy();
  }
}

function split({ buffer, byteOffset, length }: Uint8Array): Buffer[] {
  return splitBulks(Buffer.from(buffer, byteOffset, length));
}
