import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import { RedisControlClient, type ControlCredentials } from '@undermoon/resp/node';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import {
  renewedAnswer,
  isSameReplicas,
  type LocalReplica,
  type NodeSlots,
  parseNodeSlots,
  replicaSlotsOf,
} from '../../routing/replica-slots.ts';
import { masterOf } from './replication.ts';
import { EMPTY_TABLE, type ReplicaSlots, type RoutingTable } from '../../routing/routing-table.ts';

const ASK = ['UMCTL', 'NODESLOTS'] as const;

export interface ReplicaRoutesOptions {
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /**
   * How long to wait before a proxy with other metadata, or a silent one, is asked again. The time doubles with each
   * attempt.
   */
  readonly retryMinMs: number;
  readonly checkIntervalMs: number;
  readonly controlCredentials?: ControlCredentials | null;
  /** Gets the routing table with the copies that can be read. */
  readonly onTable: (table: RoutingTable) => void;
}

/**
 * Finds out of which slots the replicas beside this proxy have copies. That depends on their roles, and on which
 * server has which slot beside the proxies of their masters. Those proxies are asked. A copy is only read if the
 * answer was given for the present metadata.
 */
export class ReplicaRoutes {
  readonly #options: ReplicaRoutesOptions;
  readonly #askers = new Map<NodeAddress, SlotsAsker>();
  #known = new Map<NodeAddress, NodeSlots>();
  #following = new Map<NodeAddress, LocalReplica>();
  /** Servers that are about to become masters. They may be read as copies until there is another routing table. */
  #promoted: ReadonlySet<NodeAddress> = new Set();
  #copies: readonly NodeAddress[] = [];
  #table: RoutingTable = EMPTY_TABLE;
  #replicas: ReplicaSlots | null = null;
  #isRunning = false;

  constructor(options: ReplicaRoutesOptions) {
    this.#options = options;
  }

  /** Takes a new routing table, and passes it on with the copies. */
  setTable(table: RoutingTable): void {
    const known = new Map<NodeAddress, NodeSlots>();
    for (const [proxy, said] of this.#known) {
      const isOfNow = said.epoch === table.epoch && said.epoch !== this.#table.epoch;
      const kept = isOfNow ? said : renewedAnswer(said, proxy, this.#table, table);
      if (kept !== null) known.set(proxy, kept);
    }
    this.#known = known;
    this.#table = table;
    for (const node of this.#promoted) this.#following.delete(node);
    this.#promoted = new Set();
    this.#replicas = this.#found();
    this.#options.onTable({ ...table, replicas: this.#replicas });
    this.#askAll();
  }

  /** Takes the roles that the servers beside this proxy should have. */
  setRoles(entries: readonly ReplEntry[]): void {
    const following = new Map<NodeAddress, LocalReplica>();
    const promoted = new Set<NodeAddress>();
    for (const entry of entries) {
      const { nodeAddress: node, role } = entry;
      const peer = masterOf(entry);
      const before = this.#following.get(node);
      if (peer !== null) {
        following.set(node, { node, master: peer.nodeAddress, masterProxy: peer.proxyAddress });
      } else if (role === 'master' && before !== undefined) {
        following.set(node, before);
        promoted.add(node);
      }
    }
    this.#following = following;
    this.#promoted = promoted;
    this.#update();
    this.#askAll();
  }

  /** Takes the servers whose copies were up to date when they were last reached. */
  setCopies(nodes: readonly NodeAddress[]): void {
    this.#copies = nodes;
    this.#update();
  }

  start(): void {
    this.#isRunning = true;
    this.#askAll();
  }

  stop(): void {
    this.#isRunning = false;
    for (const asker of this.#askers.values()) asker.stop();
    this.#askers.clear();
  }

  #found(): ReplicaSlots | null {
    const copies = [...this.#following.values()].filter(({ node }) => this.#copies.includes(node));
    return replicaSlotsOf(this.#table, copies, this.#known);
  }

  #update(): void {
    const replicas = this.#found();
    if (isSameReplicas(replicas, this.#replicas)) return;
    this.#replicas = replicas;
    this.#options.onTable({ ...this.#table, replicas });
  }

  #askAll(): void {
    const isMember = this.#table.clusterName !== null && this.#isRunning;
    const followed = isMember ? [...this.#following.values()] : [];
    const proxies = new Set(followed.map(({ masterProxy }) => masterProxy));
    for (const [proxy, asker] of this.#askers) {
      if (proxies.has(proxy)) continue;
      asker.stop();
      this.#askers.delete(proxy);
      this.#known.delete(proxy);
    }
    for (const proxy of proxies) {
      const known = this.#askers.get(proxy);
      const asker =
        known ?? new SlotsAsker(proxy, this.#options, (said) => this.#note(proxy, said));
      this.#askers.set(proxy, asker);
      asker.want(this.#table.epoch);
    }
  }

  #note(proxy: NodeAddress, said: NodeSlots): void {
    // This answer is older than what is known already.
    if (said.epoch < this.#table.epoch) return;
    this.#known.set(proxy, said);
    this.#update();
  }
}

/** Asks one proxy until it answers for the metadata that is wanted. */
class SlotsAsker {
  readonly #options: ReplicaRoutesOptions;
  readonly #client: RedisControlClient;
  readonly #onSaid: (said: NodeSlots) => void;
  #wanted: Epoch | null = null;
  #isBusy = false;
  #isStopped = false;
  #retryMs: number;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(
    proxy: NodeAddress,
    options: ReplicaRoutesOptions,
    onSaid: (said: NodeSlots) => void,
  ) {
    const { clock, connectTimeoutMs, commandTimeoutMs, controlCredentials: logins } = options;
    this.#options = options;
    this.#onSaid = onSaid;
    this.#retryMs = options.retryMinMs;
    const timeouts = { connectTimeoutMs, commandTimeoutMs };
    this.#client = new RedisControlClient({ address: proxy, clock, logins, ...timeouts });
  }

  /** The metadata or the roles have changed, so the proxy has to be asked again. */
  want(epoch: Epoch): void {
    this.#wanted = epoch;
    this.#retryMs = this.#options.retryMinMs;
    this.#cancelTimer();
    // The promise never rejects, because failures of the proxy are values.
    if (!this.#isBusy) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#client.destroy();
  }

  async #run(): Promise<void> {
    this.#isBusy = true;
    const said = await this.#ask();
    this.#isBusy = false;
    if (this.#isStopped) return;
    if (said !== null) this.#onSaid(said);
    // A proxy with newer metadata will say the same again when this proxy has it, so there is no need to ask more.
    if (said !== null && this.#wanted !== null && said.epoch >= this.#wanted) return;
    const { clock, checkIntervalMs } = this.#options;
    const delayMs = Math.min(this.#retryMs, checkIntervalMs);
    this.#retryMs = Math.min(this.#retryMs * 2, checkIntervalMs);
    this.#cancelTimer = clock.after(delayMs, () => {
      if (!this.#isBusy) void this.#run();
    });
  }

  async #ask(): Promise<NodeSlots | null> {
    const reply = await this.#client.call(ASK);
    return reply.ok ? parseNodeSlots(reply.value) : null;
  }
}
