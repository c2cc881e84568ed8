import { getControlAddress, type NodeAddress } from '@undermoon/cluster-meta';
import type { TlsMode } from '@undermoon/runtime';
import type { PortKind } from './connection-label.ts';

/** The addresses on which a proxy listens. */
export interface PortAddresses {
  /** The cluster port. */
  readonly address: NodeAddress;
  /** The standalone port, or `null` if it is disabled. */
  readonly standaloneAddress: NodeAddress | null;
  /** The port for cluster clients that read from replicas, or `null` if it is disabled. */
  readonly replicaAddress: NodeAddress | null;
  /** The Sentinel port, or `null` if it is disabled. */
  readonly sentinelAddress: NodeAddress | null;
  /** The read-only port for clients without cluster support, or `null` if it is disabled. */
  readonly readerAddress: NodeAddress | null;
  /** The port for cluster clients behind a load balancer, or `null` if it is disabled. */
  readonly singleNodeAddress: NodeAddress | null;
}

/** The optional ports of a proxy that is not listening on any of them. */
export const NO_OPTIONAL_PORTS: Omit<PortAddresses, 'address'> = {
  standaloneAddress: null,
  replicaAddress: null,
  sentinelAddress: null,
  readerAddress: null,
  singleNodeAddress: null,
};

/** Returns the URL at which a client on this machine reaches a listening address. */
export function formatUrl(address: string, tlsMode: TlsMode, database = 0): string {
  const path = database === 0 ? '' : `/${database}`;
  const scheme = tlsMode === 'prefer' || tlsMode === 'require' ? 'rediss' : 'redis';
  return `${scheme}://${address.replace(/^0\.0\.0\.0:/, '127.0.0.1:').replace(/^\[::\]:/, '[::1]:')}${path}`;
}

/** Returns the address of a port, or that of the cluster port if it is disabled. */
export function getPortAddress(addresses: PortAddresses, port: PortKind): NodeAddress {
  const { address, standaloneAddress, replicaAddress } = addresses;
  switch (port) {
    case 'cluster':
      return address;
    case 'standalone':
      return standaloneAddress ?? address;
    case 'replica':
      return replicaAddress ?? address;
    case 'sentinel':
      return addresses.sentinelAddress ?? address;
    case 'reader':
      return addresses.readerAddress ?? address;
    case 'single-node':
      return addresses.singleNodeAddress ?? address;
    case 'control':
      return getControlAddress(address);
  }
}
