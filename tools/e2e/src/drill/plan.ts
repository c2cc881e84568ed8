import { HOST_PORTS } from '@undermoon/cluster-meta';
import { type SeededRandom, seededRandom } from '@undermoon/testkit';

/** The ports that are the same on every host. */
export const PORTS = {
  cluster: HOST_PORTS.proxy,
  control: 16_001,
  standalone: HOST_PORTS.standalone,
  broker: 7799,
  coordinator: 9699,
  etcd: 2379,
  etcdPeer: 2380,
} as const;

const NETWORK_FAULTS = ['drop', 'reject', 'one-way loss'] as const;
const PROCESS_FAULTS = ['pause', 'no descriptors'] as const;
const HOST_FAULTS = ['pause', 'full disk', 'wrong clock'] as const;
const KILL_PROBABILITY = 0.3;

export type NetworkFault = (typeof NETWORK_FAULTS)[number];
export type Fault = NetworkFault | (typeof PROCESS_FAULTS | typeof HOST_FAULTS)[number];

/** A Redis server. Here and below, a host is its IP address. */
export interface Server {
  readonly host: string;
  readonly port: number;
}

export interface Shard {
  readonly id: number;
  /** A key in one of its slots. */
  readonly key: string;
  readonly master: Server;
  readonly replicas: readonly Server[];
}

/** The current roles, according to the broker. */
export interface Layout {
  readonly shards: readonly Shard[];
  /** The servers that are in no shard. */
  readonly spares: readonly Server[];
  /** The hosts whose proxy is in the cluster and not marked as failed. */
  readonly members: readonly string[];
  /** The hosts that also run etcd, a broker and a coordinator. */
  readonly controlHosts: readonly string[];
}

/** What a fault is applied to. */
export interface Target {
  readonly kind: 'host' | 'proxy' | 'server' | 'coordinator' | 'broker' | 'etcd' | 'port' | 'link';
  readonly host: string;
  /** The ports that it listens on. Empty for a host. */
  readonly ports: readonly number[];
  /** The host that a link starts from. */
  readonly source?: string;
  /** Its role or purpose, for the report. */
  readonly role: string;
}

export interface RoundPlan {
  readonly target: Target;
  readonly fault: Fault;
  /** Used by `wrong clock`. */
  readonly clockOffsetSeconds: number;
  /** If `status` says during the fault that any host can fail, one is killed. */
  readonly killsHost: boolean;
}

/** Draws a round. Targets are drawn by role, so a round can be replayed on a cluster with another history. */
export function planRound(seed: number, round: number, layout: Layout): RoundPlan {
  const random = seededRandom(seed).fork(`round ${round}`);
  const target = drawTarget(random.fork('target'), layout);
  return {
    target,
    fault: random.pick(listFaults(target)),
    clockOffsetSeconds: random.pick([-3600, 120, 3600]),
    killsHost: random.chance(KILL_PROBABILITY),
  };
}

function listFaults({ kind }: Target): readonly Fault[] {
  if (kind === 'port' || kind === 'link') return NETWORK_FAULTS;
  return kind === 'host' ? [...NETWORK_FAULTS, ...HOST_FAULTS, ...HOST_FAULTS] : PROCESS_FAULTS;
}

function drawTarget(random: SeededRandom, { shards, spares, controlHosts }: Layout): Target {
  const { master, replicas } = random.pick(shards);
  const replica = random.pick(replicas);
  const spare = random.pick(spares);
  const role = random.pick(['master', 'master', 'replica', 'spare'] as const);
  const { host, port } = { master, replica, spare }[role];
  const peer = role === 'master' ? replica.host : master.host;
  const control = random.pick(controlHosts);
  const pickControlHost = (except: string): string =>
    random.pick(controlHosts.filter((each) => each !== except));
  const [otherControl, coordinator] = [pickControlHost(control), pickControlHost(host)];
  const onData = (what: string, ...ports: number[]) => ({ host, ports, role: `${role}'s ${what}` });
  const onControl = (what: string, ...ports: number[]) => ({ host: control, ports, role: what });
  const components: Target[] = [
    { kind: 'proxy', ...onData('proxy', PORTS.cluster, PORTS.control, PORTS.standalone) },
    { kind: 'server', ...onData('Redis server', port) },
    { kind: 'coordinator', ...onControl('coordinator', PORTS.coordinator) },
    { kind: 'broker', ...onControl('broker', PORTS.broker) },
    { kind: 'etcd', ...onControl('etcd member', PORTS.etcd, PORTS.etcdPeer) },
  ];
  const ports = [
    onData('cluster port', PORTS.cluster),
    onData('control port', PORTS.control),
    onData('standalone port', PORTS.standalone),
    onData('Redis port', port),
    onControl('broker port', PORTS.broker),
    onControl('etcd port', PORTS.etcd),
  ];
  const links = [
    { source: peer, ...onData('Redis port', port) },
    { source: host, ...onData('Redis port', port) },
    { source: peer, ...onData('control port', PORTS.control) },
    { source: coordinator, ...onData('control port', PORTS.control) },
    { source: otherControl, ...onControl('broker port', PORTS.broker) },
    { source: otherControl, ...onControl('etcd port', PORTS.etcd) },
  ];
  return random.pick<Target>([
    { kind: 'host', ...onData('host') },
    random.pick(components),
    { kind: 'port', ...random.pick(ports) },
    { kind: 'link', ...random.pick(links) },
  ]);
}

/** Checks whether a target is only a free server, or belongs to a spare host without a part of the control plane. */
export function isUnused({ host, ports }: Target, layout: Layout): boolean {
  const { spares, members, controlHosts } = layout;
  if (spares.some((spare) => spare.host === host && ports.includes(spare.port))) return true;
  return !members.includes(host) && !controlHosts.includes(host);
}

/**
 * Chooses the host whose loss is most likely to cause an outage during a fault: one whose masters would fail over to
 * the faulty host, or a second host of the control plane.
 */
export function chooseVictim(target: Target, { shards, members, controlHosts }: Layout): string {
  const isInvolved = (host: string): boolean => host === target.host || host === target.source;
  const controlPorts: readonly number[] = [PORTS.broker, PORTS.coordinator, PORTS.etcd];
  const isControlFault = target.ports.some((port) => controlPorts.includes(port));
  const rate = (host: string): number => {
    const own = shards.filter(({ master }) => master.host === host);
    const exposed = own.filter(({ replicas }) => replicas.some((each) => isInvolved(each.host)));
    const isQuorumHost = controlHosts.includes(host) && !isInvolved(host);
    // Without a master, nothing has to fail over.
    if (own.length === 0) return 0;
    return own.length + 4 * exposed.length + (isQuorumHost ? (isControlFault ? 16 : 2) : 0);
  };
  return members.reduce((worst, host) => (rate(host) > rate(worst) ? host : worst));
}

export function formatPlan({ target, fault, clockOffsetSeconds }: RoundPlan): string {
  const { role, host, ports, source } = target;
  const address = ports.length === 0 ? host : `${host}:${ports[0]}`;
  const offset = fault === 'wrong clock' ? ` (${clockOffsetSeconds} s)` : '';
  return `${fault}${offset}, ${role} ${address}${source === undefined ? '' : ` from ${source}`}`;
}
