import {
  parseNodeAddress,
  getAddressPort,
  getControlPort,
  type ClusterName,
  type NodeAddress,
} from '@undermoon/cluster-meta';

import { LocalClusterError } from './errors.ts';
import type { Topology } from './options.ts';

/** A process to start. Its name is also the name of its log file. */
export interface PlannedProcess {
  readonly name: string;
  readonly address: NodeAddress;
  readonly metricsAddress?: NodeAddress;
}

/** A proxy and its Redis servers. */
export interface PlannedProxy extends PlannedProcess {
  readonly replicaAddress: NodeAddress;
  readonly standaloneAddress: NodeAddress;
  readonly sentinelAddress: NodeAddress;
  readonly readerAddress: NodeAddress;
  readonly readyAddress: NodeAddress | null;
  /** The failure domain that is registered with the broker. Every proxy has its own. */
  readonly host: string;
  readonly redis: readonly [PlannedProcess, ...PlannedProcess[]];
}

/** A port that follows from an option, and must therefore be checked before the start. */
export interface FixedPort {
  readonly port: number;
  readonly owner: string;
  readonly option: 'options.port' | 'options.brokerPort';
}

/** Every process of a local cluster with its addresses. */
export interface ClusterPlan extends Pick<
  Topology,
  'shape' | 'memberCount' | 'serversPerProxy' | 'recreateLostShards'
> {
  readonly cluster: ClusterName;
  /** The IP address that all processes listen on. */
  readonly host: string;
  readonly broker: PlannedProcess;
  readonly coordinators: readonly PlannedProcess[];
  readonly proxies: readonly PlannedProxy[];
  readonly fixedPorts: readonly FixedPort[];
}

/** Returns a free port that is not in `excluded`, and never the same one twice. */
export type ReservePort = (excluded: ReadonlySet<number>) => Promise<number>;

const REDIS_PORT_OFFSET = 1000;
/** Leaves room for 800 Redis servers. */
const REPLICA_PORT_OFFSET = 1800;
/** The ports for clients without cluster support. Leaves room for 400 proxies. */
const STANDALONE_PORT_OFFSETS = { standalone: 2600, Sentinel: 3000, reader: 3400 };
const PORT_MAX = 65_535;

/**
 * Assigns an address to every process: a fixed port where the topology has one, otherwise a free one.
 * @throws LocalClusterError INVALID_OPTION if fixed ports overlap or are out of range
 */
export async function planCluster(topology: Topology, reserve: ReservePort): Promise<ClusterPlan> {
  const proxyCount = topology.memberCount + topology.spareProxies;
  const proxyPorts = Array.from({ length: proxyCount }, (_, index) =>
    listProxyPorts(topology, index),
  );
  const brokerPorts = listBrokerPorts(topology, proxyPorts.flat());
  const fixedPorts = [...brokerPorts, ...proxyPorts.flat()];
  checkFixedPorts(fixedPorts);

  const excluded = new Set(fixedPorts.map(({ port }) => port));
  const assign = (fixed?: FixedPort): Promise<NodeAddress> =>
    assignAddress(topology, () => reserve(excluded), fixed);

  const broker = {
    name: 'broker',
    address: await assign(brokerPorts[0]),
    ...(await planMetrics(topology, assign)),
  };
  const coordinators: PlannedProcess[] = [];
  for (let number = 1; number <= topology.coordinators; number++) {
    const address = await assign(brokerPorts[number]);
    // A coordinator has only the port for /health and /metrics.
    coordinators.push({ name: `coordinator-${number}`, address, metricsAddress: address });
  }
  const proxies: PlannedProxy[] = [];
  for (const ports of proxyPorts) {
    proxies.push(await planProxy(topology, proxies.length, () => reserve(excluded), ports));
  }
  const { name: cluster, host, shape, memberCount, serversPerProxy, recreateLostShards } = topology;
  const layout = { shape, memberCount, serversPerProxy, recreateLostShards };
  return { cluster, host, ...layout, broker, coordinators, proxies, fixedPorts };
}

/** Assigns the addresses of the host at `index`: the ports in `fixedPorts` if there are any, otherwise free ones. */
export async function planProxy(
  topology: Topology,
  index: number,
  reserve: () => Promise<number>,
  fixedPorts: readonly FixedPort[] = [],
): Promise<PlannedProxy> {
  const [proxy, ...servers] = fixedPorts;
  const [replica, standalone, sentinel, reader] = servers.splice(topology.serversPerProxy);
  const assign = (fixed?: FixedPort): Promise<NodeAddress> =>
    assignAddress(topology, reserve, fixed);
  const assignNamed = async (kind: string, fixed?: FixedPort): Promise<PlannedProcess> => {
    const address = await assign(fixed);
    return { name: `${kind}-${getAddressPort(address)}`, address };
  };
  const assignServers = async (): Promise<PlannedProxy['redis']> => {
    const first = await assignNamed('redis', servers[0]);
    const others: PlannedProcess[] = [];
    for (let number = 1; number < topology.serversPerProxy; number++) {
      others.push(await assignNamed('redis', servers[number]));
    }
    return [first, ...others];
  };
  return {
    ...(await assignNamed('proxy', proxy)),
    replicaAddress: await assign(replica),
    standaloneAddress: await assign(standalone),
    sentinelAddress: await assign(sentinel),
    readerAddress: await assign(reader),
    readyAddress: topology.readyPorts ? await assign() : null,
    ...(await planMetrics(topology, assign)),
    host: `host-${index + 1}`,
    redis: await assignServers(),
  };
}

async function planMetrics(
  { metricsPorts }: Topology,
  assign: () => Promise<NodeAddress>,
): Promise<Pick<PlannedProcess, 'metricsAddress'>> {
  return metricsPorts ? { metricsAddress: await assign() } : {};
}

/** Lists the ports of a proxy, its Redis servers, its replica address, its standalone, Sentinel and reader ports and its control port, in that order. */
function listProxyPorts(
  { port: firstPort, serversPerProxy }: Topology,
  index: number,
): FixedPort[] {
  if (firstPort === null) return [];
  const option = 'options.port';
  const port = firstPort + index;
  const servers = Array.from({ length: serversPerProxy }, (_, number): FixedPort => {
    const redisPort = firstPort + REDIS_PORT_OFFSET + serversPerProxy * index + number;
    return { port: redisPort, owner: `redis-${redisPort}`, option };
  });
  const standalone = Object.entries(STANDALONE_PORT_OFFSETS).map(([name, offset]): FixedPort => ({
    port: port + offset,
    owner: `the ${name} port of proxy-${port}`,
    option,
  }));
  return [
    { port, owner: `proxy-${port}`, option },
    ...servers,
    { port: port + REPLICA_PORT_OFFSET, owner: `proxy-${port} as a replica`, option },
    ...standalone,
    { port: getControlPort(port), owner: `the control port of proxy-${port}`, option },
  ];
}

/** Lists the port of the broker, then those of the coordinators, which skip the ports in `taken`. */
function listBrokerPorts(topology: Topology, taken: readonly FixedPort[]): FixedPort[] {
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
        'INVALID_OPTION',
        `${entry.owner} would listen on port ${entry.port}: the highest valid port is ${PORT_MAX}`,
      );
    }
    const other = owners.get(entry.port);
    if (other !== undefined) {
      throw new LocalClusterError(
        'INVALID_OPTION',
        `port ${entry.port} would be used by both ${other.owner} (${other.option}) and ` +
          `${entry.owner} (${entry.option}). Choose different ports`,
      );
    }
    owners.set(entry.port, entry);
  }
}

async function assignAddress(
  { host }: Topology,
  reserve: () => Promise<number>,
  fixed?: FixedPort,
): Promise<NodeAddress> {
  const port = fixed?.port ?? (await reserve());
  const address = parseNodeAddress(`${host}:${port}`);
  if (address === null) throw new RangeError(`${port} is not a port`);
  return address;
}
