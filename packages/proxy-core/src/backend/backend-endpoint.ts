import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendKind } from '../routing/backend-kind.ts';
import type { Connector } from '../sockets/connector.ts';
import type { ConnectTarget } from '../sockets/transport.ts';
import type { BackendCredentials } from './backend-handshake.ts';
import { removeTag } from '../routing/address-tag.ts';

/** How to connect and log in to a backend. */
export interface BackendEndpoint {
  readonly connector: Connector;
  /** Returns the current credentials, at least one of which must be accepted. Empty if no password is required. */
  readonly logins: () => readonly BackendCredentials[];
  /** The login, if its password expires and has to be renewed on open connections. It is updated in place. */
  readonly expiringLogin?: BackendCredentials | null;
  readonly kind: BackendKind;
  /** Set in upstream mode: the server has other clients too, and may be a replica. */
  readonly isExternal?: boolean;
  /** Set if new connections to the address may reach another server than the open ones. See `AddressFollower`. */
  readonly canMove?: boolean;
  /** An optional command to send in the handshake of each connection. An error reply to it is ignored. */
  readonly request: readonly string[] | null;
  /**
   * Returns the `run_id` that the server must report, so that a server which restarted without its data is not used. A
   * result of `undefined` accepts any process, and `null` none. The field itself is `null` for other proxies.
   */
  readonly getExpectedRunId: ((address: NodeAddress) => string | null | undefined) | null;
}

/** Returns where a connection to a backend goes. */
export function getConnectTarget(
  options: Pick<BackendEndpoint, 'connector'> & {
    readonly address: NodeAddress;
    readonly connectTimeoutMs: number;
  },
): ConnectTarget {
  const { connector, address, connectTimeoutMs } = options;
  return connector.getTarget(removeTag(address), connectTimeoutMs);
}
