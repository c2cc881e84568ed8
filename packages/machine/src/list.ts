import { findMargin, getProxyHealth, getStatus } from '@undermoon/admin';

import type { MachineOptions } from './host.ts';
import { CONTROL_MACHINES, CONTROL_SERVICES, PORTS } from './layout.ts';
import { openMachine, runOnHost } from './machine.ts';
import { findPendingRotation, type PendingRotation } from './rotate.ts';

/** A machine of the cluster. What its proxy reports is `null` if that does not reply. */
export interface MachineInfo {
  readonly address: string;
  /** It is a voting member of etcd, and runs a broker and a coordinator. */
  readonly isControl: boolean;
  /** `null` for a spare. */
  readonly cluster: string | null;
  readonly version: string | null;
  /** Unix seconds. */
  readonly certificateExpiresAt: number | null;
  /** `null` if it is healthy. */
  readonly problem: string | null;
}

/** The result of `listMachines`. */
export interface MachineList {
  /** The address of this machine. */
  readonly self: string;
  readonly machines: readonly MachineInfo[];
  /** Why the loss of one machine could cause an outage, or `null` if any one may fail. */
  readonly risk: string | null;
  /** `null` unless a rotation of the credentials has begun and not finished. */
  readonly rotation: PendingRotation | null;
}

/**
 * Lists the machines, and checks each of their services.
 * @throws MachineError FAILED if etcd has no quorum or no broker responds
 */
export function listMachines(
  options: Omit<MachineOptions, 'dryRun' | 'onProgress'> = {},
): Promise<MachineList> {
  return runOnHost(options, [], async (host) => {
    const machine = await openMachine(host);
    const addresses = await machine.listAddresses();
    const { controlMachines, address: self } = machine.state;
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
      return { address, isControl: index !== -1, cluster, version, certificateExpiresAt, problem };
    });
    // The broker's own list is a few seconds behind, which matters right after a join or a removal.
    const members = controlMachines.flatMap((name, index) =>
      CONTROL_SERVICES.map((kind) => ({ kind, name, host: name, isUp: !controlProblems[index] })),
    );
    const controlPlane = snapshot.controlPlane && { ...snapshot.controlPlane, members };
    const { risk } = findMargin({ ...snapshot, controlPlane }) ?? {
      risk: 'see "undermoon status"',
    };
    if (controlMachines.length >= CONTROL_MACHINES) return { self, machines, risk, rotation };
    const candidate = machines.find(({ isControl, problem }) => !isControl && problem === null);
    const fix = candidate ? `Run "undermoon join" on ${candidate.address}` : 'Join another machine';
    return { self, machines, risk: `${risk}. ${fix}`, rotation };
  });
}
