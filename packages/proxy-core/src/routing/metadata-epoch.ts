import { getAddressHost, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';

/** The reason why metadata is rejected. Each value is the exact error text, which coordinators and proxies compare. */
export type MetadataRejection = 'OLD_EPOCH' | 'ERR_NOT_MY_META' | 'WRONG_BOOT_ID';

/** The fields of a metadata command that decide whether it is accepted. SETCLUSTER and SETREPL have separate epochs. */
export interface ReceivedMetadata {
  readonly epoch: Epoch;
  readonly force: boolean;
  /** The proxy that the metadata is addressed to, or `undefined` if the command does not name one. */
  readonly recipient?: NodeAddress | undefined;
  /** The proxy process that the metadata is addressed to, or `undefined` if the command does not name one. */
  readonly bootId?: string | undefined;
  /** The Redis servers that the command lists as local to this proxy. */
  readonly localAddresses: readonly NodeAddress[];
}

/** The current state of the proxy. */
export interface CurrentMetadata {
  /** The epoch of the last accepted command of the same kind. */
  readonly epoch: Epoch;
  readonly announceAddress: NodeAddress;
  /** Identifies this proxy process. It changes with every restart. */
  readonly bootId: string;
}

/**
 * Validates incoming metadata. Its epoch must be greater than the current one, unless FORCE is set. It must also be
 * addressed to this proxy, because another proxy may have used the same address before. If the command names no
 * recipient, all local servers must be on this proxy's announced host.
 * @returns The reason for rejecting it, or `null` if it is accepted.
 */
export function checkMetadata(
  request: ReceivedMetadata,
  state: CurrentMetadata,
): MetadataRejection | null {
  if (!isAddressedTo(state.announceAddress, request)) return 'ERR_NOT_MY_META';
  // Metadata for an earlier process may be older than what that process had accepted.
  if (request.bootId !== undefined && request.bootId !== state.bootId) return 'WRONG_BOOT_ID';
  return request.force || request.epoch > state.epoch ? null : 'OLD_EPOCH';
}

function isAddressedTo(
  self: NodeAddress,
  { recipient, localAddresses }: ReceivedMetadata,
): boolean {
  if (recipient !== undefined) return recipient === self;
  const host = getAddressHost(self);
  return localAddresses.every((address) => getAddressHost(address) === host);
}
