// Until it has three machines, a cluster takes the largest shape that they can hold. etcd records the shape that was
// last requested here, so that any other one is known to be an operator's choice and is left alone.
import {
  changeSettings,
  createCluster,
  findBlocker,
  getStatus,
  type AdminOptions,
  type ProxyStatus,
  type Snapshot,
} from '@undermoon/admin';
import {
  isSpare,
  MAINTENANCE_EXEMPTIONS,
  runOperation,
  toClusterName,
} from '@undermoon/admin/internal';
import { BrokerClientError, type ShapeStatus } from '@undermoon/broker-api/client';
import { mayServe } from '@undermoon/broker-api/internal';
import type { ClusterName } from '@undermoon/cluster-meta';
import { formatBytes } from '@undermoon/runtime';

import { ClusterLock } from './cluster-lock.ts';
import { getMemorySettings } from './config-files.ts';
import { LONG_WAIT_MS, type Condition } from './host.ts';
import { PORTS } from './layout.ts';
import { ETCD_PREFIX, type Machine } from './machine.ts';
import { canLowerMaxMemory, planGrowth, type ClusterUsage, type Shape } from './sizing.ts';
import { generateSecret, type Bundle } from './state.ts';

/** The number of machines up to which a join grows the cluster. Later machines are spares. */
export const EARLY_MACHINES = 3;
const SHAPES_KEY = `${ETCD_PREFIX}shapes`;
/** The etcd key of the durability that the cluster gets with its first replica. */
const DURABILITY_KEY = `${ETCD_PREFIX}durability`;

/** A cluster with the shape that it has or is changing to. Members come first in `machines`. */
export interface ClusterState extends ClusterUsage {
  readonly status: ShapeStatus;
  readonly members: readonly ProxyStatus[];
  /** The free proxies that `machines` leaves out because they are not healthy, or were not a moment ago. */
  readonly unready: readonly ProxyStatus[];
}

/**
 * Reads a cluster's shape, machines and memory use. Returns `null` if it does not exist, or consists of chunks.
 * @param name Default: the cluster that `init` created. An operator may have put a machine into another.
 */
export async function readCluster(
  admin: AdminOptions,
  bundle: Bundle,
  { clusters, proxies }: Snapshot,
  name: ClusterName = toClusterName(bundle.cluster),
): Promise<ClusterState | null> {
  if (!clusters.includes(name)) return null;
  const { shape: status } = await runOperation(admin, [], ({ broker }) => broker.clusterInfo(name));
  if (status === undefined) return null;
  const meta = await runOperation(admin, [], ({ broker }) => broker.cluster(name));
  const members = proxies.filter(({ cluster }) => cluster === name);
  const masters = members.flatMap(({ nodes }) => nodes).filter(({ slotCount }) => slotCount > 0);
  const limit = Math.min(...masters.map(({ maxMemoryBytes }) => maxMemoryBytes ?? Infinity));
  const free = proxies.filter((each) => each.cluster === null && mayServe(each, name));
  const working = [...members.filter((each) => !isLost(each)), ...free.filter(isSpare)];
  return {
    status,
    members,
    unready: free.filter((each) => !each.isDrained && !isSpare(each)),
    shards: status.desiredShards,
    replicas: status.desiredReplicas,
    sharding: meta?.config.sharding,
    maxMemoryBytes: Number.isFinite(limit) ? limit : bundle.reference.maxMemoryBytes,
    usedBytes: masters.map(({ memoryBytes }) => memoryBytes ?? Infinity),
    machines: working.map(({ nodes }) => nodes.length),
  };
}

export async function fetchCluster({ admin, state }: Machine): Promise<ClusterState | null> {
  return readCluster(admin, state.bundle, (await getStatus(admin)).snapshot);
}

export function isLost({ isFailed, epoch }: ProxyStatus): boolean {
  return isFailed || epoch === null;
}

/** Returns why the other machines cannot take over all servers of a member, or `null` if they can. */
export async function findShortage(
  machine: Machine,
  { address, cluster }: ProxyStatus,
): Promise<string | null> {
  if (cluster === null) return null;
  try {
    await machine.withBroker((broker) =>
      broker.previewChange({ kind: 'changeShape', name: cluster, vacate: [address] }),
    );
    return null;
  } catch (error) {
    if (!(error instanceof BrokerClientError && error.code === 'NO_AVAILABLE_RESOURCE'))
      throw error;
    return error.explanation ?? error.message;
  }
}

/** Creates the cluster on the first machine, with a shard on every server, or only one without sharding. */
export async function createFirstCluster(machine: Machine): Promise<string | null> {
  const { admin } = machine;
  const { bundle, size } = machine.state;
  const options = { ...admin, cluster: bundle.cluster };
  const { clusters, proxies } = (await getStatus(admin)).snapshot;
  if (clusters.length === 0) {
    if (!proxies.some(isSpare)) return 'the proxy is not healthy. See "undermoon status"';
    const used = proxies.flatMap(({ nodes }) => nodes).find(({ keyCount }) => keyCount !== 0);
    if (used !== undefined)
      return `${used.address} may have data, which "undermoon cluster create" would delete`;
    const shape = { shards: bundle.sharding === false ? 1 : size.servers, replicas: 0 };
    await recordShapes(machine, [shape]);
    // `replicated_strict` acknowledges no write without a replica, so it is postponed until the first one is added.
    const isStrict = bundle.durability === 'replicated_strict';
    if (isStrict) await machine.withEtcd((etcd) => etcd.put(DURABILITY_KEY, bundle.durability));
    const durability = isStrict ? 'replicated' : bundle.durability;
    await createCluster({ ...options, ...shape, durability, sharding: bundle.sharding });
  }
  const meta = await machine.withBroker((broker) => broker.cluster(bundle.cluster));
  const settings = { ...getMemorySettings(size.maxMemoryBytes), 'maxmemory-policy': 'noeviction' };
  if (meta?.config.redis?.['maxmemory'] === undefined)
    await changeSettings({ ...options, settings });
  return null;
}

/** Writes and reads a key as an application would. */
export async function checkServing({ host, admin, state }: Machine): Promise<string | null> {
  const credentials = { username: null, password: state.bundle.password };
  const target = { address: `${state.address}:${PORTS.standalone}`, credentials, tls: admin.tls };
  const [key, value] = [`undermoon-init:${generateSecret(8)}`, generateSecret(8)];
  await host.system.sendCommand(target, ['SET', key, value, 'EX', '60']);
  const read = await host.system.sendCommand(target, ['GETDEL', key]);
  return read === value ? null : 'the key was written, but could not be read';
}

/** Gives all servers this machine's `maxmemory`. That must precede its registration, after which it may get any shard. */
export function lowerMaxMemory(machine: Machine): Promise<void> {
  const { bundle, size } = machine.state;
  const { maxMemoryBytes } = size;
  const text = `lower the cluster's maxmemory to ${formatBytes(maxMemoryBytes)} per server, to fit this machine`;
  return changeCluster(machine, text, async () => {
    const cluster = await fetchCluster(machine);
    if (cluster === null) return null;
    const meta = await machine.withBroker((broker) => broker.cluster(bundle.cluster));
    // Prefer the stored setting, because the servers may not have applied what another machine has just stored.
    const current = Number(meta?.config.redis?.['maxmemory']) || cluster.maxMemoryBytes;
    if (current <= maxMemoryBytes) return null;
    if (!canLowerMaxMemory(cluster, maxMemoryBytes))
      return 'a shard has too much data. Delete some, or remove and reset this machine';
    const settings = getMemorySettings(maxMemoryBytes);
    await changeSettings({ ...machine.admin, cluster: bundle.cluster, settings });
    return null;
  });
}

/** Adds the replicas and shards for which there is room, and waits until the cluster has them. */
export async function growCluster(machine: Machine): Promise<void> {
  const { host, admin } = machine;
  const { cluster: name } = machine.state.bundle;
  await changeCluster(machine, 'add replicas and shards if the cluster needs them', () =>
    requestGrowth(machine),
  );
  await host.retry(
    'wait until the cluster is in sync',
    () => findClusterProblem(machine),
    LONG_WAIT_MS,
  );
  await host.retry('check the durability', async () => {
    const durability = await readKey(machine, DURABILITY_KEY);
    if (durability === undefined || !(await fetchCluster(machine))?.status.replicas) return null;
    const meta = await machine.withBroker((broker) => broker.cluster(name));
    if (meta?.config.durability === 'replicated')
      await changeSettings({ ...admin, cluster: name, settings: { durability } });
    await machine.withEtcd((etcd) => etcd.delete(DURABILITY_KEY));
    return null;
  });
}

async function requestGrowth(machine: Machine): Promise<string | null> {
  const { bundle } = machine.state;
  const recorded = await readKey(machine, SHAPES_KEY);
  const cluster = recorded === undefined ? null : await fetchCluster(machine);
  if (cluster === null) return null;
  if (!recorded?.split(',').includes(encodeShape(cluster))) {
    await recordShapes(machine, []);
    return null;
  }
  // Wait until this machine's proxy counts as healthy, or the plan would leave it out and make it a spare.
  if (cluster.unready.some(({ address }) => address === machine.proxyAddress))
    return 'the coordinators do not consider the proxy healthy yet. See "undermoon status"';
  // Let a repair finish before growing, because it may need this machine's servers.
  const problem = await findClusterProblem(machine);
  if (problem !== null) return problem;
  const machines = cluster.machines.slice(0, Math.max(EARLY_MACHINES, cluster.members.length));
  const shape = planGrowth({ ...cluster, machines }, bundle.replicas);
  if (shape === null) return null;
  if (encodeShape(shape) !== encodeShape(cluster)) {
    // Record both the old and the new shape, because the broker may have either if this command is interrupted.
    await recordShapes(machine, [cluster, shape]);
    await machine.withBroker((broker) => broker.changeShape(bundle.cluster, shape));
  }
  await recordShapes(machine, machines.length < EARLY_MACHINES ? [shape] : []);
  return null;
}

/** Returns what the cluster has yet to do. It does not count a repair for which there are too few servers. */
export async function findClusterProblem(machine: Machine): Promise<string | null> {
  const { admin, state } = machine;
  const status = await getStatus(admin);
  const cluster = await readCluster(admin, state.bundle, status.snapshot);
  if (cluster === null) return null;
  for (const member of cluster.members.filter(isLost))
    if ((await findShortage(machine, member)) !== null) return null;
  const { phase, blocker } = cluster.status;
  if (phase !== 'complete') return blocker ?? PHASES[phase];
  return findBlocker(status, state.bundle.cluster, MAINTENANCE_EXEMPTIONS);
}

const PHASES = {
  syncing: 'replicas are syncing',
  migrating: 'slots are being migrated',
  cleanup: 'migrated keys are being deleted from their sources',
};

/** Repeats `change` until it returns `null`, under a lock that keeps other machines from changing the cluster. */
async function changeCluster(machine: Machine, text: string, change: Condition): Promise<void> {
  const lock = new ClusterLock(machine, 'growth', 'changing the cluster', change);
  try {
    await machine.host.retry(text, () => lock.acquire(), LONG_WAIT_MS);
  } finally {
    await lock.release();
  }
}

/** Records the shapes that automatic growth has requested. An empty list ends the growth for good. */
function recordShapes(machine: Machine, shapes: readonly Shape[]): Promise<unknown> {
  return machine.withEtcd<unknown>((etcd) =>
    shapes.length === 0
      ? etcd.delete(SHAPES_KEY)
      : etcd.put(SHAPES_KEY, shapes.map(encodeShape).join()),
  );
}

function encodeShape({ shards, replicas }: Shape): string {
  return `${shards} ${replicas}`;
}

async function readKey(machine: Machine, key: string): Promise<string | undefined> {
  return (await machine.withEtcd((etcd) => etcd.getPrefix(key))).get(key);
}

/** Returns the command that gives the cluster a shape. */
export function formatScaleCommand(name: string, from: Shape, to: Shape): string {
  const replicas = to.replicas === from.replicas ? '' : ` --replicas ${to.replicas}`;
  return `undermoon cluster scale ${name} --shards ${to.shards}${replicas}`;
}
