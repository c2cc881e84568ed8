// Everything that could stop a removal is checked here, before its first change.
import { getStatus, type ProxyStatus, type Snapshot } from '@undermoon/admin';
import { isUnresponsive, toClusterName } from '@undermoon/admin/internal';

import { refuse } from './errors.ts';
import { EARLY_MACHINES, findShortage, formatScaleCommand, isLost, readCluster } from './growth.ts';
import { PORTS } from './layout.ts';
import { adviseOnLostMachine, type Machine, type Member } from './machine.ts';
import { findLargestShape, fitsInShards } from './sizing.ts';

interface RemovalPlan {
  readonly member: Member | undefined;
  readonly proxy: ProxyStatus | undefined;
  /**
   * A new machine must join before the removal can finish. The machine is lost, and the others have no room. etcd
   * admits no successor until its member is gone.
   */
  readonly needsSuccessor: boolean;
}

/** Plans the removal of a machine without changing anything. Throws REFUSED unless every step can succeed. */
export async function planRemoval(machine: Machine, address: string): Promise<RemovalPlan> {
  const member = (await machine.listMembers()).find((each) => each.address === address);
  const { snapshot } = await getStatus(machine.admin);
  const proxy = snapshot.proxies.find((each) => each.address === `${address}:${PORTS.proxy}`);
  if (member === undefined && proxy === undefined)
    refuse(`the cluster has no machine ${address}. See "undermoon machine list"`);
  const unsafe = proxy && findOnlyCopy(snapshot, proxy);
  if (unsafe !== undefined)
    refuse(
      `${unsafe} may have the only in-sync copy of its shard. Follow the advice of "undermoon status" first`,
    );
  await requireControlPlaneWithout(machine, address);
  if (!proxy?.cluster) return { member, proxy, needsSuccessor: false };
  const isServing = proxy.epoch !== null;
  const blocker = isServing ? findMoveBlocker(snapshot, proxy) : null;
  if (blocker !== null) refuse(`its servers cannot be moved now, because ${blocker}`);
  if ((await findShortage(machine, proxy)) === null)
    return { member, proxy, needsSuccessor: false };
  const noRoom = 'the other machines have no room for its servers, so nothing was changed';
  if (isServing) refuse(`${noRoom}. ${await adviseOnCapacity(machine, snapshot, proxy)}`);
  if (member !== undefined && (await machine.checkService('etcd', address)) === null)
    refuse(
      `${noRoom}. ${address} is running, but its proxy does not respond. Run "systemctl restart undermoon-proxy" there, or turn the machine off for good. Then repeat this command`,
    );
  return { member, proxy, needsSuccessor: true };
}

/** Checks that the control plane works without a machine, and returns the other etcd voters. */
export async function requireControlPlaneWithout(
  machine: Machine,
  address: string,
): Promise<string[]> {
  const others = machine.state.controlMachines.filter((each) => each !== address);
  if (others.length === 0)
    refuse(
      `etcd would have no quorum without ${address}: it is the only member. First run "undermoon join" on another machine; a new one needs "undermoon machine invite". To delete the cluster and its data instead, run "undermoon machine reset --force"`,
    );
  const checks = await Promise.all(others.map((each) => machine.checkService('etcd', each)));
  const problems = checks.filter((problem) => problem !== null);
  if (2 * problems.length >= others.length)
    refuse(`etcd would have no quorum without ${address}: ${problems[0]}`);
  const running = others.filter((_, index) => checks[index] === null);
  const services = await Promise.all(running.map((each) => machine.checkControl([each])));
  if (!services.includes(null))
    refuse(`no control machine would work without ${address}: ${services[0]}`);
  return others;
}

/**
 * Says which other machine would keep the move from finishing, or returns `null`. The broker ends a change of shape
 * only when every shard is in sync, including those that do not move.
 */
function findMoveBlocker({ proxies }: Snapshot, leaving: ProxyStatus): string | null {
  for (const proxy of proxies) {
    if (proxy === leaving || proxy.cluster !== leaving.cluster) continue;
    if (proxy.drainedUntil !== undefined)
      return `${proxy.host} is rebooting. Wait until it is back`;
    if (isLost(proxy)) return `${proxy.host} is down. ${adviseOnLostMachine(proxy.host)}`;
    if (proxy.isDrained)
      return `${proxy.host} is drained. Wait until it has restarted, or run "undermoon proxy undrain ${proxy.address}"`;
    const down = proxy.nodes.find((node) => node.shard !== null && isUnresponsive(node));
    if (down !== undefined)
      return `${down.address} does not respond. Follow the advice of "undermoon status" first`;
  }
  return null;
}

/** Says how to get enough free servers for a removal. It lists only remedies after which the removal succeeds. */
async function adviseOnCapacity(
  machine: Machine,
  snapshot: Snapshot,
  proxy: ProxyStatus,
): Promise<string> {
  const { bundle } = machine.state;
  const name = proxy.cluster ?? toClusterName(bundle.cluster);
  const proxies = snapshot.proxies.filter((each) => each !== proxy);
  const rest = await readCluster(machine.admin, bundle, { ...snapshot, proxies }, name);
  let add = 'Add a machine of the same size with "undermoon machine invite"';
  if (rest !== null && name === bundle.cluster && snapshot.proxies.length < EARLY_MACHINES)
    add += `. If its join grows the cluster, undo that with "undermoon cluster scale ${name} --shards ${rest.shards} --replicas ${rest.replicas}"`;
  const ways = [add];
  const cluster = await readCluster(machine.admin, bundle, snapshot, name);
  if (cluster !== null && rest !== null && rest.machines.length > 0) {
    const { replicas, shards: largest } = findLargestShape(rest.machines, rest.replicas);
    const shards = Math.min(largest, rest.shards);
    const meta = await machine.withBroker((broker) => broker.cluster(name));
    const relax =
      replicas === 0 && meta?.config.durability === 'replicated_strict'
        ? `"undermoon cluster config set ${name} durability replicated" and `
        : '';
    if ((shards < rest.shards || replicas < rest.replicas) && fitsInShards(cluster, shards))
      ways.unshift(
        `Shrink the cluster with ${relax}"${formatScaleCommand(name, rest, { shards, replicas })}"`,
      );
  }
  const list = ways.map((way) => `\n  * ${way}`).join('');
  return `Make room${ways.length > 1 ? ' in one of these ways' : ''}, and repeat this command:${list}`;
}

/** Returns a server of the proxy whose shard has no other in-sync server, and could not get one from it in time. */
function findOnlyCopy({ proxies, blocked }: Snapshot, proxy: ProxyStatus): string | undefined {
  const servers = proxies.flatMap(({ cluster, nodes }) => (cluster === proxy.cluster ? nodes : []));
  const isBlocked = blocked.some(({ address }) => address === proxy.address);
  return proxy.nodes.find((node) => {
    if (node.shard === null) return false;
    const peers = servers.filter((each) => each !== node && each.shard === node.shard);
    // A master without replicas is moved with its data, so it is at risk only if it is down.
    if (peers.length === 0) return isUnresponsive(node);
    return (
      isBlocked ||
      peers.every((peer) => isUnresponsive(peer) || peer.hasDataLoss || peer.isOutOfSync)
    );
  })?.address;
}
