import type { LinkError, NodeAddress } from '@undermoon/cluster-meta';

/** Why a new connection to a client port was of no use. */
export interface PortFailure {
  readonly address: NodeAddress;
  readonly error: LinkError;
  /**
   * - `closed`: the connection was refused, lost or never established.
   * - `stalled`: it was established, but nothing replied. The proxy may only be busy.
   * - `denied`: the proxy is at `clients_max`, or a certificate was rejected. Its clients may be fine, so it is never blamed.
   */
  readonly symptom: 'closed' | 'stalled' | 'denied';
}
