import type { NodeAddress } from '@undermoon/cluster-meta';
import type { PortKind } from './connection-label.ts';

/** The addresses on which a proxy listens. */
export interface PortAddresses {
  /** For cluster clients. */
  readonly address: NodeAddress;
  /** For plain clients; null: there is no such port. */
  readonly plainAddress: NodeAddress | null;
  /** For cluster clients that read from copies; null: there is no such port. */
  readonly replicaAddress: NodeAddress | null;
}

export function portAddressOf(addresses: PortAddresses, port: PortKind): NodeAddress {
  const { address, plainAddress, replicaAddress } = addresses;
  switch (port) {
    case 'cluster':
      return address;
    case 'plain':
      return plainAddress ?? address;
    case 'replica':
      return replicaAddress ?? address;
  }
}
