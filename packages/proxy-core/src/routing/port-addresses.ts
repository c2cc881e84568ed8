import type { NodeAddress } from '@undermoon/cluster-meta';
import type { PortKind } from './connection-label.ts';

/** The addresses on which a proxy listens. */
export interface PortAddresses {
  /** The cluster port. */
  readonly address: NodeAddress;
  /** The standalone port, or `null` if it is disabled. */
  readonly standaloneAddress: NodeAddress | null;
  /** The port for cluster clients that read from replicas, or `null` if it is disabled. */
  readonly replicaAddress: NodeAddress | null;
}

export function getPortAddress(addresses: PortAddresses, port: PortKind): NodeAddress {
  const { address, standaloneAddress, replicaAddress } = addresses;
  switch (port) {
    case 'cluster':
      return address;
    case 'standalone':
      return standaloneAddress ?? address;
    case 'replica':
      return replicaAddress ?? address;
  }
}
