import { findMargin, getStatus } from '@undermoon/admin';
import { getProxyHealth } from '@undermoon/admin/internal';

import { countSeats } from './control-plane.ts';
import { formatScaleCommand, readCluster, type ClusterState } from './growth.ts';
import type { MachineOptions } from './host.ts';
import { CONTROL_SERVICES, PORTS } from './layout.ts';
import { openMachine, runOnHost, type Machine } from './machine.ts';
import { findPendingRotation, type PendingRotation } from './rotate.ts';
import { findLargestShape } from './sizing.ts';
import type { Bundle } from './state.ts';

const WAIT_MS = 60_000;
const RETRY_MS = 1000;

/** A machine of the cluster. What its proxy reports is `null` if that does not reply. */
export interface MachineInfo {
  readonly address: string;
  /** It is a voting member of etcd, and runs a broker and a coordinator. */
  readonly isControl: boolean;
  /** `null` for a spare. */
  readonly cluster: string | null;
  /** The number of its Redis servers, and of those that are in no shard. */
  readonly servers: number;
  readonly freeServers: number;
  readonly version: string | null;
  /** Unix seconds. */
  readonly certificateExpiresAt: number | null;
  /** `null` if it is healthy. */
  readonly problem: string | null;
}

/** The cluster that `initMachine` created, with the shape that it has or is changing to. */
export interface MachineCluster {
  readonly name: string;
  readonly shards: number;
  readonly replicas: number;
  /** The `maxmemory` of each server. The cluster holds `shards` times as much. */
  readonly maxMemoryBytes: number;
  /** The command that puts free servers to use, or `null` if there are too few. */
  readonly scaleCommand: string | null;
}

/** The result of `listMachines`. */
export interface MachineList {
  /** The address of this machine. */
  readonly self: string;
  readonly machines: readonly MachineInfo[];
  /** The names that the machines' certificates hold besides their addresses. See `setDnsNames`. */
  readonly dnsNames: readonly string[];
  /** `null` if it was deleted. */
  readonly cluster: MachineCluster | null;
  /** How to get the control machines that are missing, or `null` if there are enough. */
  readonly controlAdvice: string | null;
  /** Why the loss of one machine could cause an outage, or `null` if any one may fail. */
  readonly risk: string | null;
  /** `null` unless a rotation of the credentials has begun and not finished. */
  readonly rotation: PendingRotation | null;
}

/** Options of `listMachines`. */
export interface ListOptions extends Omit<MachineOptions, 'dryRun' | 'onProgress'> {
  /** Keeps trying for a while if etcd or the broker does not respond, as during an election. Default: false. */
  readonly waitsForBroker?: boolean | undefined;
}

/**
 * Lists the machines, and checks each of their services.
 * @throws MachineError FAILED if etcd has no quorum or no broker responds
 */
export function listMachines(options: ListOptions = {}): Promise<MachineList> {
  return runOnHost(options, ['waitsForBroker'], async (host) => {
    const machine = await openMachine(host);
    const deadline = host.system.monotonicMs() + (options.waitsForBroker === true ? WAIT_MS : 0);
    for (;;) {
      try {
        return await describeMachines(machine);
      } catch (error) {
        if (host.system.monotonicMs() >= deadline) throw error;
        await host.system.sleep(RETRY_MS);
      }
    }
  });
}

async function describeMachines(machine: Machine): Promise<MachineList> {
  const addresses = await machine.listAddresses();
  const { bundle, controlMachines, address: self, dnsNames = [] } = machine.state;
  const [{ snapshot }, rotation, ...controlProblems] = await Promise.all([
    getStatus(machine.admin),
    findPendingRotation(machine, addresses),
    ...controlMachines.map((address) => machine.checkControl([address])),
  ]);
  const machines = addresses.map((address) => {
    const proxy = snapshot.proxies.find((each) => each.address === `${address}:${PORTS.proxy}`);
    const { cluster = null, version = null, certificateExpiresAt = null } = proxy ?? {};
    const health = proxy === undefined ? 'not registered' : getProxyHealth(proxy);
    const index = controlMachines.indexOf(address);
    const problem = health === 'ok' ? (controlProblems[index] ?? null) : `proxy ${health}`;
    const { nodes = [] } = proxy ?? {};
    const size = {
      servers: nodes.length,
      freeServers: nodes.filter(({ shard }) => shard === null).length,
    };
    return {
      address,
      isControl: index !== -1,
      cluster,
      ...size,
      version,
      certificateExpiresAt,
      problem,
    };
  });
  // The broker's own list is a few seconds behind, which matters right after a join or a removal.
  const members = controlMachines.flatMap((name, index) =>
    CONTROL_SERVICES.map((kind) => ({ kind, name, host: name, isUp: !controlProblems[index] })),
  );
  const controlPlane = snapshot.controlPlane && { ...snapshot.controlPlane, members };
  const { risk } = findMargin({ ...snapshot, controlPlane }) ?? {
    risk: 'see "undermoon status"',
  };
  const state = await readCluster(machine.admin, bundle, snapshot);
  const seats = countSeats(bundle, state?.replicas);
  const candidate = machines.find(({ isControl, problem }) => !isControl && problem === null);
  const fix = candidate ? `Run "undermoon join" on ${candidate.address}` : 'Join another machine';
  const controlAdvice =
    controlMachines.length >= seats
      ? null
      : `The control plane has ${controlMachines.length} of the ${seats} machines that it needs to survive ${seats > 3 ? 'two failures' : 'a failure'}. ${fix}`;
  const cluster = state && describeCluster(bundle, state);
  return { self, machines, dnsNames, cluster, controlAdvice, risk, rotation };
}

function describeCluster(
  { cluster: name, ...bundle }: Bundle,
  state: ClusterState,
): MachineCluster {
  const { shards, replicas, maxMemoryBytes, machines, status } = state;
  // A first replica matters more than further shards.
  const largest = findLargestShape(machines, replicas || bundle.replicas);
  const shape = state.sharding === false ? { ...largest, shards } : largest;
  const gains = [shape.shards - shards, shape.replicas - replicas];
  const canScale = Math.min(...gains) >= 0 && Math.max(...gains) > 0 && status.phase === 'complete';
  const scaleCommand = canScale ? formatScaleCommand(name, state, shape) : null;
  return { name, shards, replicas, maxMemoryBytes, scaleCommand };
}
