import {
  parseNodeAddress,
  getAddressPort,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';

import { LocalClusterError } from './errors.ts';
import type { Topology } from './options.ts';

/** A process to start. Its name is also the name of its log file. */
export interface PlannedProcess {
  readonly name: string;
  readonly address: NodeAddress;
}

/** A proxy and its two Redis servers. */
export interface PlannedProxy extends PlannedProcess {
  readonly replicaAddress: NodeAddress;
  readonly standaloneAddress: NodeAddress | null;
  readonly readyAddress: NodeAddress | null;
  /** The failure domain that is registered with the broker. Every proxy has its own. */
  readonly host: string;
  readonly redis: readonly [PlannedProcess, PlannedProcess];
}

/** A port that follows from an option, and must therefore be checked before the start. */
export interface FixedPort {
  readonly port: number;
  readonly owner: string;
  readonly option: 'options.port' | 'options.brokerPort';
}

/** Every process of a local cluster with its addresses. */
export interface ClusterPlan {
  readonly cluster: ClusterName;
  /** The IP address that all processes listen on. */
  readonly host: string;
  readonly nodeCount: number;
  readonly broker: PlannedProcess;
  readonly coordinators: readonly PlannedProcess[];
  readonly proxies: readonly PlannedProxy[];
  readonly fixedPorts: readonly FixedPort[];
}

/** Returns a free port that is not in `excluded`, and never the same one twice. */
export type ReservePort = (excluded: ReadonlySet<number>) => Promise<number>;

const REDIS_PORT_OFFSET = 1000;
/** Leaves room for the Redis servers of 400 proxies. */
const REPLICA_PORT_OFFSET = 1800;
const PORT_MAX = 65_535;

/**
 * Assigns an address to every process: a fixed port where the topology has one, otherwise a free one.
 * @throws LocalClusterError INVALID_ARGUMENT if fixed ports overlap or are out of range
 */
export async function planCluster(topology: Topology, reserve: ReservePort): Promise<ClusterPlan> {
  const proxyCount = topology.nodes / 2 + topology.spareProxies;
  const proxyPorts = Array.from({ length: proxyCount }, (_, index) =>
    listProxyPorts(topology.port, index),
  );
  const controlPorts = listControlPorts(topology, proxyPorts.flat());
  const fixedPorts = [...controlPorts, ...proxyPorts.flat()];
  checkFixedPorts(fixedPorts);

  const excluded = new Set(fixedPorts.map(({ port }) => port));
  const assign = async (fixed?: FixedPort): Promise<NodeAddress> =>
    toAddress(topology.host, fixed?.port ?? (await reserve(excluded)));
  const assignNamed = async (kind: string, fixed?: FixedPort): Promise<PlannedProcess> => {
    const address = await assign(fixed);
    return { name: `${kind}-${getAddressPort(address)}`, address };
  };

  const broker = { name: 'broker', address: await assign(controlPorts[0]) };
  const coordinators: PlannedProcess[] = [];
  for (let number = 1; number <= topology.coordinators; number++) {
    const address = await assign(controlPorts[number]);
    coordinators.push({ name: `coordinator-${number}`, address });
  }
  const proxies: PlannedProxy[] = [];
  for (const [proxy, firstRedis, secondRedis, replica] of proxyPorts) {
    proxies.push({
      ...(await assignNamed('proxy', proxy)),
      replicaAddress: await assign(replica),
      standaloneAddress: topology.standalonePorts ? await assign() : null,
      readyAddress: topology.readyPorts ? await assign() : null,
      host: `host-${proxies.length + 1}`,
      redis: [await assignNamed('redis', firstRedis), await assignNamed('redis', secondRedis)],
    });
  }
  const { name: cluster, nodes: nodeCount, host } = topology;
  return { cluster, host, nodeCount, broker, coordinators, proxies, fixedPorts };
}

/** Lists the ports of a proxy, of its two Redis servers and of its replica address, in that order. */
function listProxyPorts(firstPort: number | null, index: number): FixedPort[] {
  if (firstPort === null) return [];
  const option = 'options.port';
  const port = firstPort + index;
  const redisPort = firstPort + REDIS_PORT_OFFSET + 2 * index;
  return [
    { port, owner: `proxy-${port}`, option },
    { port: redisPort, owner: `redis-${redisPort}`, option },
    { port: redisPort + 1, owner: `redis-${redisPort + 1}`, option },
    { port: port + REPLICA_PORT_OFFSET, owner: `proxy-${port} as a replica`, option },
  ];
}

/** Lists the port of the broker, then those of the coordinators, which skip the ports in `taken`. */
function listControlPorts(topology: Topology, taken: readonly FixedPort[]): FixedPort[] {
  const { brokerPort, coordinators } = topology;
  if (brokerPort === null) return [];
  const option = 'options.brokerPort';
  const ports: FixedPort[] = [{ port: brokerPort, owner: 'broker', option }];
  for (let port = brokerPort + 1; ports.length <= coordinators; port++) {
    if (taken.some((other) => other.port === port)) continue;
    ports.push({ port, owner: `coordinator-${ports.length}`, option });
  }
  return ports;
}

function checkFixedPorts(ports: readonly FixedPort[]): void {
  const owners = new Map<number, FixedPort>();
  for (const entry of ports) {
    if (entry.port > PORT_MAX) {
      throw new LocalClusterError(
        'INVALID_ARGUMENT',
        `${entry.owner} would listen on port ${entry.port}: the highest valid port is ${PORT_MAX}`,
      );
    }
    const other = owners.get(entry.port);
    if (other !== undefined) {
      throw new LocalClusterError(
        'INVALID_ARGUMENT',
        `port ${entry.port} would be used by both ${other.owner} (${other.option}) and ` +
          `${entry.owner} (${entry.option}). Choose different ports`,
      );
    }
    owners.set(entry.port, entry);
  }
}

function toAddress(host: string, port: number): NodeAddress {
  const address = parseNodeAddress(`${host}:${port}`);
  if (address === null) throw new RangeError(`${port} is not a port`);
  return address;
}
