// Commands, transactions and scripts whose keys are on several shards. See docs/design/transactions.md.
//
// Every event loop coordinates those of its own clients. The first one also takes part for the proxy's masters.
import type { NodeAddress, StuckTransaction } from '@undermoon/cluster-meta';
import type { RequestScanner } from '@undermoon/resp';
import type { AtomicCommands } from '../../request/atomic.ts';
import type { ReservedReply, Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { addToCounter, ATOMIC_COMMANDS } from '../../stats/loop-counters.ts';
import { LocalHost, type LoopServers } from './local-host.ts';
import { startLoneRead } from './lone-read.ts';
import { LoopLocks } from './loop-locks.ts';
import {
  decodeMessages,
  encodeMessages,
  failWith,
  LATER,
  parseRequests,
  REPLY_INVALID_REQUEST,
  type Request,
  type Response,
  splitBulks,
} from './messages.ts';
import type { Operation } from './operation.ts';
import type { Coordinator } from './run-batch.ts';
import { runDirectly } from './run-directly.ts';
import { Scheduler } from './scheduler.ts';
import { fetchFacts, syncDisk } from './server-records.ts';
import { addRequest, type Outbox, ShardLinks } from './shard-links.ts';
import { ShardSide } from './shard-side.ts';
import { isMisplaced, isResharded } from './shard-map.ts';
import { SnapshotReads } from './snapshot-read.ts';
import { TurnBatcher } from './turn-batcher.ts';
import { REPLY_RESHARDED } from '../../protocol/replies.ts';

export class LoopAtomicCommands implements AtomicCommands<Client> {
  readonly locks: LoopLocks;
  readonly #servers: LoopServers;
  readonly #coordinator: Coordinator;
  readonly #scheduler: Scheduler;
  readonly #host: LocalHost;
  /** `null` on all event loops but the first. */
  readonly #side: ShardSide | null;
  /** The requests that go to the first event loop. */
  readonly #relayed: Outbox;
  /** For each other proxy's connection, the replies that are due, oldest first. */
  readonly #due = new WeakMap<Client, ReservedReply[]>();

  constructor(servers: LoopServers) {
    const { standalone: context } = servers;
    const links = new ShardLinks(context, (request) => this.#handle(request));
    this.#servers = servers;
    this.#coordinator = {
      context,
      links,
      reads: new SnapshotReads(context),
      hotKeys: new Map(),
      hasSlowBatch: false,
      isStopped: false,
    };
    this.#scheduler = new Scheduler(this.#coordinator);
    this.#relayed = new TurnBatcher(context.loop.requests, (all) => this.#askFirstLoop(all));
    this.locks = new LoopLocks(servers);
    this.#host = new LocalHost(servers);
    this.#side = context.loopIndex === 0 ? new ShardSide(this.#host, links) : null;
  }

  get isAvailable(): boolean {
    const { options, table } = this.#servers.standalone;
    return options.upstream === null && table.clusterName !== null;
  }

  /** True while something depends on timely ticks. */
  get isWaiting(): boolean {
    const { keyLocks } = this.#servers.cluster.loop;
    return !this.#scheduler.isIdle || keyLocks.hasWaiters || this.#side?.isWaiting === true;
  }

  run(operation: Operation): void {
    addToCounter(this.#servers.cluster.counters, ATOMIC_COMMANDS, 1);
    this.#scheduler.add(operation);
  }

  readAlone(client: Client, scanner: RequestScanner, span: Span, id: number): boolean {
    return startLoneRead(this.#coordinator.reads, client, { scanner, span, id });
  }

  receive(client: Client, args: readonly Buffer[]): void {
    const requests = parseRequests(args.slice(2));
    if (requests === null) return client.reply(REPLY_INVALID_REQUEST);
    const due = this.#due.get(client) ?? [];
    this.#due.set(client, due);
    due.push(client.reserveReply());
    // The handler must not resume other clients in the middle of this one's dispatch.
    void Promise.resolve(requests)
      .then((all) => this.#handleAll(all))
      .then((responses) => due.shift()?.fill(encodeMessages([String(args[2])], responses)));
  }

  #handleAll(requests: readonly Request[]): Promise<Response[]> {
    return Promise.all(requests.map((request) => this.#handle(request)));
  }

  async #handle(request: Request): Promise<Response> {
    const { table, logger } = this.#servers.cluster;
    if (request.cluster !== table.clusterName || isMisplaced(this.#servers.cluster, request))
      return LATER;
    if (isResharded(this.#servers.cluster, request)) return failWith('rejected', REPLY_RESHARDED);
    try {
      if (request.verb === 'run') return await runDirectly(this.#servers, request);
      if (this.#side !== null) return await this.#side.participant.handle(request);
      return await addRequest(this.#relayed, table, request);
    } catch (error) {
      logger.error({ verb: request.verb, error: String(error) }, 'a step of a transaction failed');
      return { status: 'unknown' };
    }
  }

  async #askFirstLoop(requests: readonly Request[]): Promise<Response[]> {
    const message = new Uint8Array(encodeMessages([], requests));
    const response = await new Promise<Uint8Array | null>((resolve) =>
      this.#servers.cluster.loops.query({ kind: 'commit', message }, resolve),
    );
    return response === null
      ? requests.map(() => LATER)
      : decodeMessages('response', split(response));
  }

  /** Handles the request `commit` from another event loop. */
  async relay(message: Uint8Array): Promise<Uint8Array | null> {
    if (this.#side === null) return null;
    const responses = await this.#handleAll(decodeMessages('request', split(message)));
    return new Uint8Array(encodeMessages([], responses));
  }

  /** Handles the request `pause-locks`. */
  pauseLocks(server: NodeAddress, callback: () => void): void {
    if (this.#side === null) callback();
    else this.#side.holds.pause(server, callback);
  }

  /** Handles the request `sync-disk`. */
  async syncDisk(address: NodeAddress): Promise<boolean> {
    const server = { context: this.#servers.standalone, group: { address } };
    return this.#side !== null && syncDisk(server, await fetchFacts(server).catch(() => null));
  }

  awaitHandover(server: NodeAddress | null, callback: (isOver: boolean) => void): void {
    // With several event loops, the slots are blocked before the table that lists their handover is in use.
    const { slots, table, prefixPause } = this.#servers.cluster;
    const { isSealed } = prefixPause;
    const isLeaving = (slot: number): boolean => isSealed || slots[slot] !== table.slots[slot];
    if (this.#side === null || server === null || (slots === table.slots && !isSealed))
      callback(true);
    else this.#side.holds.awaitHandover(server, isLeaving, callback);
  }

  /** Only the first event loop has any. The oldest come first. */
  listStuck(): StuckTransaction[] {
    return this.#side?.listStuck() ?? [];
  }

  /** Returns the masters that cannot take part in transactions. Only the first event loop knows them. */
  listUnfit(): { server: NodeAddress; reason: string }[] {
    return this.#side?.listUnfit() ?? [];
  }

  /** Called after a change of the routing table or of a permit. */
  onChange(): void {
    this.#host.onTableChange();
    this.#side?.holds.updateMasters();
    this.#servers.cluster.loop.keyLocks.wake();
  }

  tick(): void {
    this.#side?.tick();
    this.#scheduler.tick();
    this.#servers.cluster.loop.keyLocks.wake();
  }

  destroy(): void {
    this.#coordinator.isStopped = true;
    this.#side?.holds.destroy();
  }
}

function split({ buffer, byteOffset, length }: Uint8Array): Buffer[] {
  return splitBulks(Buffer.from(buffer, byteOffset, length));
}
