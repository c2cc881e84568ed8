// Creates and connects the components of a simulated cluster.

import type { StoreCommand } from '@undermoon/broker-core/core/state/command';
import { transitionViolations } from '@undermoon/broker-core/core/state/invariants';
import type { StoreState } from '@undermoon/broker-core/core/state/model';
import {
  parseClusterName,
  parseNodeAddress,
  type ClusterName,
  type NodeAddress,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { DEFAULT_SETTINGS } from '@undermoon/failover/core/settings';
import { EventQueue, Machine, Network, SeededRandom } from './engine/index.ts';
import { Ledger } from './checks/ledger.ts';
import { OwnerWatch } from './checks/owner-watch.ts';
import type { Rule, Violation } from './checks/rule.ts';
import type { Tracer } from './tracer.ts';
import { BrokerModel } from './model/broker.ts';
import { ClientModel } from './model/client.ts';
import { CoordinatorModel } from './model/coordinator.ts';
import { hasSlot, ProxyModel } from './model/proxy.ts';
import { RedisServer } from './model/redis-server.ts';
import type { Scenario } from './scenario.ts';

/** A host with a proxy and its two servers. */
export interface Host {
  readonly machine: Machine;
  readonly proxy: ProxyModel;
  readonly servers: readonly RedisServer[];
}

export const KEY_COUNT = 8;
export const CLUSTER: ClusterName = parseName('demo');
const SLOT_COUNT = 16_384;
const CLIENT_COUNT = 2;
const PROXIES_PER_CHUNK = 2;
const NODES_PER_CHUNK = 4;

/** The simulated cluster. */
export class World {
  readonly scenario: Scenario;
  readonly queue: EventQueue = new EventQueue();
  readonly random: SeededRandom;
  readonly network: Network;
  readonly tracer: Tracer;
  readonly ledger: Ledger = new Ledger(KEY_COUNT);
  readonly owners: OwnerWatch;
  readonly hosts: readonly Host[];
  readonly broker: BrokerModel;
  readonly coordinators: readonly CoordinatorModel[];
  readonly clients: readonly ClientModel[];
  readonly #rules: ReadonlySet<Rule>;
  readonly #proxies = new Map<NodeAddress, ProxyModel>();
  readonly #servers = new Map<NodeAddress, RedisServer>();
  violation: Violation | null = null;

  constructor(scenario: Scenario, rules: ReadonlySet<Rule>, tracer: Tracer) {
    this.scenario = scenario;
    this.#rules = rules;
    this.tracer = tracer;
    tracer.clock = () => this.queue.now;
    this.random = new SeededRandom(scenario.seed);
    this.network = new Network(this.queue, this.random.fork());
    this.owners = new OwnerWatch({
      ledger: this.ledger,
      servers: () => this.#servers.values(),
      now: () => this.queue.now,
      newestEpoch: () =>
        Math.max(
          this.broker.state.globalEpoch,
          ...this.hosts.map(({ proxy }) => (proxy.process.isRunning ? proxy.newestEpoch : 0)),
        ),
      trace: this.trace,
      fail: (rule, message) => this.fail(rule, message),
    });
    const proxyCount = scenario.chunks * PROXIES_PER_CHUNK + scenario.spares;
    this.hosts = Array.from({ length: proxyCount }, (_, index) => this.#createHost(index + 1));
    this.broker = new BrokerModel(new Machine('broker', this.queue), {
      network: this.network,
      failureQuorum: scenario.failureQuorum,
      proxyAt: this.proxyAt,
      trace: this.trace,
      onApply: (before, after, command) => this.#checkStep(before, after, command),
    });
    this.coordinators = Array.from({ length: scenario.coordinators }, (_, index) => {
      const name = `coordinator-${index + 1}`;
      return new CoordinatorModel(name, new Machine(name, this.queue), {
        network: this.network,
        random: this.random,
        settings: DEFAULT_SETTINGS,
        broker: this.broker,
        proxyAt: this.proxyAt,
        trace: this.trace,
      });
    });
    const proxies = this.hosts.map(({ proxy }) => proxy);
    const client = { ...this.#shared(), ledger: this.ledger, proxies, proxyAt: this.proxyAt };
    this.clients = Array.from(
      { length: CLIENT_COUNT },
      (_, index) => new ClientModel(`client-${index + 1}`, { ...client, queue: this.queue }),
    );
  }

  readonly proxyAt = (address: NodeAddress): ProxyModel | undefined => this.#proxies.get(address);
  readonly serverAt = (address: NodeAddress): RedisServer | undefined => this.#servers.get(address);
  readonly trace = (text: () => string): void => this.tracer.trace(text);

  /** Starts everything and creates the cluster. */
  start(): void {
    for (const host of this.hosts) this.startHost(host);
    this.broker.start();
    for (const host of this.hosts) this.register(host);
    const nodeNumber = this.scenario.chunks * NODES_PER_CHUNK;
    this.broker.run({ kind: 'create-cluster', name: CLUSTER, nodeNumber });
    for (const coordinator of this.coordinators) coordinator.start();
  }

  /** Registers a proxy with the broker, or clears its failure mark. */
  register({ machine, proxy, servers }: Host): void {
    const [first, second] = servers;
    if (first === undefined || second === undefined) throw new Error('two servers expected');
    this.broker.run({
      kind: 'add-proxy',
      address: proxy.address,
      nodeAddresses: [first.address, second.address],
      host: machine.name,
      index: null,
      zone: null,
      weight: null,
      replicaAddress: null,
    });
  }

  /** Returns `true` if the key is in one of these slots. */
  isAt(key: number, slots: readonly TaggedSlots[]): boolean {
    return hasSlot(slots, slotOf(key));
  }

  startHost({ proxy, servers }: Host): void {
    for (const server of servers) server.start();
    proxy.start();
  }

  checks(rule: Rule): boolean {
    return this.#rules.has(rule);
  }

  /** Records a violation if the rule is being checked. The first violation ends the run. */
  fail(rule: Rule, message: string): void {
    this.trace(() => `VIOLATION: ${rule}: ${message}`);
    if (!this.checks(rule)) return;
    this.violation ??= { rule, message, at: this.queue.now };
  }

  #shared(): { network: Network; random: SeededRandom; keyCount: number } {
    return { network: this.network, random: this.random, keyCount: KEY_COUNT };
  }

  #createHost(number: number): Host {
    const ip = `10.0.0.${number}`;
    const machine = new Machine(ip, this.queue);
    const { persistence, fullSyncMs } = this.scenario;
    const redis = {
      ...this.#shared(),
      persistence,
      fullSyncMs,
      serverAt: this.serverAt,
      trace: this.trace,
      onReplace: (values: readonly number[]) => this.owners.noteReplaced(values),
    };
    const servers = [6001, 6002].map(
      (port) => new RedisServer(parseAddress(`${ip}:${port}`), machine, redis),
    );
    const proxy = new ProxyModel(parseAddress(`${ip}:5299`), machine, servers, {
      network: this.network,
      proxyAt: this.proxyAt,
      slots: Array.from({ length: KEY_COUNT }, (_, key) => slotOf(key)),
      trace: this.trace,
      onWrite: (write) => this.owners.check(write),
    });
    this.#proxies.set(proxy.address, proxy);
    for (const server of servers) this.#servers.set(server.address, server);
    return { machine, proxy, servers };
  }

  #checkStep(before: StoreState, after: StoreState, { kind }: StoreCommand): void {
    const [violation] = transitionViolations(before, after, 1);
    if (violation !== undefined) this.fail('epochs', `${kind}: ${violation}`);
  }
}

/** Keys are spread evenly over the slots. */
function slotOf(key: number): number {
  return (key * SLOT_COUNT) / KEY_COUNT + 1;
}

function parseAddress(text: string): NodeAddress {
  const address = parseNodeAddress(text);
  if (address === null) throw new Error(`${text} is not a valid address`);
  return address;
}

function parseName(text: string): ClusterName {
  const name = parseClusterName(text);
  if (name === null) throw new Error(`${text} is not a valid cluster name`);
  return name;
}
