import type { BrokerClient } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';

import { createClusterAccess, type ClusterAccess } from '../cluster-access.ts';
import { NodeProbe, withProbe, type NodeAccess } from '../node-probe.ts';
import { withBrokerRelay } from './broker-relay.ts';
import { buildSnapshot } from './build-snapshot.ts';
import {
  fetchDeployment,
  fetchFailures,
  fetchLayout,
  orElse,
  type Assignment,
} from './metadata.ts';
import {
  observeProxy,
  observeServer,
  type DirectObservation,
  type Observation,
} from './observe.ts';
import type { Snapshot } from './snapshot.ts';

const LINKS_WAIT_MS = 3000;

/** Takes repeated snapshots over persistent connections. Call `close` when done. */
export class Inspector {
  readonly #broker: BrokerClient;
  readonly #access: ClusterAccess;
  readonly #allowsIndirect: boolean;
  readonly #probes = new Map<NodeAddress, NodeProbe>();

  /** With `allowsIndirect`, a Redis server for which there is no password is described by its proxy's report. */
  constructor(
    broker: BrokerClient,
    access: ClusterAccess = createClusterAccess(),
    options: { readonly allowsIndirect?: boolean } = {},
  ) {
    this.#allowsIndirect = options.allowsIndirect === true && access.servers.credentials === null;
    this.#broker = broker;
    this.#access = access;
  }

  /**
   * A server that does not reply is reported in the snapshot.
   * @throws BrokerClientError if the broker cannot be queried
   */
  async snapshot(): Promise<Snapshot> {
    const broker = this.#broker;
    const [layout, failures] = await Promise.all([fetchLayout(broker), fetchFailures(broker)]);
    const results = await Promise.all(
      layout.proxies.map((proxy) => this.#inspect(proxy, failures.failed.has(proxy.address))),
    );
    // Fetched last, so that a concurrent change cannot make a proxy appear to be ahead of the broker.
    const epoch = await broker.epoch();
    return buildSnapshot({
      time: Date.now(),
      layout: { ...layout, epoch },
      failures,
      proxies: new Map(results.map(({ address, observation }) => [address, observation])),
      servers: new Map(results.flatMap(({ servers }) => servers)),
    });
  }

  /** Closes all connections to proxies and Redis servers. */
  close(): void {
    for (const probe of this.#probes.values()) probe.close();
    this.#probes.clear();
  }

  async #inspect(
    { address, replicaAddress, nodes }: Assignment,
    isFailed: boolean,
  ): Promise<{
    readonly address: NodeAddress;
    readonly observation: Observation;
    readonly servers: readonly (readonly [NodeAddress, DirectObservation])[];
  }> {
    const access = this.#access;
    const probe = this.#getProbe(address, access.proxies);
    const anonymous = { tls: access.proxies.tls, credentials: null };
    const [observation, isClusterPortUp, isReplicaAddressUp, direct] = await Promise.all([
      observeProxy(probe),
      isFailed && withProbe(address, anonymous, (client) => client.isReachable()),
      replicaAddress === null ? undefined : this.#getProbe(replicaAddress, anonymous).isReachable(),
      Promise.all(
        nodes.map(
          async ({ address: node }) =>
            [node, await observeServer(this.#getProbe(node, access.servers))] as const,
        ),
      ),
    ]);
    const servers = direct.filter(([node, { replication, requiresAuth }]) => {
      const reported = observation.servers.get(node) ?? null;
      if (!this.#allowsIndirect || reported === null) return true;
      // In a cluster with passwords, a firewall or the server's TLS settings often keep us out before any login.
      const isShutOut = replication === null && reported.downForMs === 0 && probe.isProtected;
      return !requiresAuth && !isShutOut;
    });
    return {
      address,
      observation: { ...observation, isClusterPortUp, isReplicaAddressUp },
      servers,
    };
  }

  #getProbe(address: NodeAddress, access: NodeAccess): NodeProbe {
    return getOrCreate(this.#probes, address, () => new NodeProbe(address, access));
  }
}

/** Takes a single snapshot, with the help of the broker and the proxies if passwords are missing. */
export async function takeSnapshot(broker: BrokerClient, access: ClusterAccess): Promise<Snapshot> {
  const proxies = withBrokerRelay(access.proxies, broker);
  const inspector = new Inspector(broker, { ...access, proxies }, { allowsIndirect: true });
  try {
    return await inspector.snapshot();
  } finally {
    inspector.close();
  }
}

/** Like `takeSnapshot`, but includes the `Deployment`, and has the proxies check their links first. */
export async function takeFullSnapshot(
  broker: BrokerClient,
  access: ClusterAccess,
): Promise<Snapshot> {
  const [snapshot, deployment, members] = await Promise.all([
    takeSnapshot(broker, access),
    fetchDeployment(broker),
    orElse(null, broker.call('members', { query: { checkLinks: true }, waitMs: LINKS_WAIT_MS })),
  ]);
  return { ...snapshot, deployment, controlPlane: members?.controlPlane ?? snapshot.controlPlane };
}
