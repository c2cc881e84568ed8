// All the parts of one simulated cluster, and the ties between them.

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
import type { Story } from './story.ts';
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
export const CLUSTER: ClusterName = nameOf('demo');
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
  readonly story: Story;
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

  constructor(scenario: Scenario, rules: ReadonlySet<Rule>, story: Story) {
    this.scenario = scenario;
    this.#rules = rules;
    this.story = story;
    story.clock = () => this.queue.now;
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
      tell: this.tell,
      fail: (rule, message) => this.fail(rule, message),
    });
    const proxyCount = scenario.chunks * PROXIES_PER_CHUNK + scenario.spares;
    this.hosts = Array.from({ length: proxyCount }, (_, index) => this.#createHost(index + 1));
    this.broker = new BrokerModel(new Machine('broker', this.queue), {
      network: this.network,
      failureQuorum: scenario.failureQuorum,
      proxyAt: this.proxyAt,
      tell: this.tell,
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
        tell: this.tell,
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
  readonly tell = (text: () => string): void => this.story.tell(text);

  /** Starts everything and creates the cluster. */
  start(): void {
    for (const host of this.hosts) this.startHost(host);
    this.broker.start();
    for (const host of this.hosts) this.register(host);
    const nodeNumber = this.scenario.chunks * NODES_PER_CHUNK;
    this.broker.run({ kind: 'create-cluster', name: CLUSTER, nodeNumber });
    for (const coordinator of this.coordinators) coordinator.start();
  }

  /** Tells the broker of a proxy, or that it is well again. */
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

  /** Whether a key is in one of these slots. */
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

  /** Notes that a rule was broken, if it is one of those that are checked. The first one ends the run. */
  fail(rule: Rule, message: string): void {
    this.tell(() => `BROKEN: ${rule}: ${message}`);
    if (!this.checks(rule)) return;
    this.violation ??= { rule, message, at: this.queue.now };
  }

  #shared(): { network: Network; random: SeededRandom; keyCount: number } {
    return { network: this.network, random: this.random, keyCount: KEY_COUNT };
  }

  #createHost(number: number): Host {
    const ip = `10.0.0.${number}`;
    const machine = new Machine(ip, this.queue);
    const { persistence, copyMs } = this.scenario;
    const redis = {
      ...this.#shared(),
      persistence,
      copyMs,
      serverAt: this.serverAt,
      tell: this.tell,
      onReplace: (values: readonly number[]) => this.owners.noteReplaced(values),
    };
    const servers = [6001, 6002].map(
      (port) => new RedisServer(addressOf(`${ip}:${port}`), machine, redis),
    );
    const proxy = new ProxyModel(addressOf(`${ip}:5299`), machine, servers, {
      network: this.network,
      proxyAt: this.proxyAt,
      slots: Array.from({ length: KEY_COUNT }, (_, key) => slotOf(key)),
      tell: this.tell,
      onWrite: (write) => this.owners.check(write),
    });
    this.#proxies.set(proxy.address, proxy);
    for (const server of servers) this.#servers.set(server.address, server);
    return { machine, proxy, servers };
  }

  #checkStep(before: StoreState, after: StoreState, { kind }: StoreCommand): void {
    const [wrong] = transitionViolations(before, after, 1);
    if (wrong !== undefined) this.fail('epochs', `${kind}: ${wrong}`);
  }
}

/** Keys are spread evenly over the slots. */
function slotOf(key: number): number {
  return (key * SLOT_COUNT) / KEY_COUNT + 1;
}

function addressOf(text: string): NodeAddress {
  const address = parseNodeAddress(text);
  if (address === null) throw new Error(`${text} is no address`);
  return address;
}

function nameOf(text: string): ClusterName {
  const name = parseClusterName(text);
  if (name === null) throw new Error(`${text} is no name`);
  return name;
}
