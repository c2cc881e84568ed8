import { hostOf, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';

/** Why metadata is refused. Each word is the whole text of the error, because coordinators and proxies compare it. */
export type MetadataRefusal = 'OLD_EPOCH' | 'ERR_NOT_MY_META';

/** The part of a command that decides whether it is accepted. SETCLUSTER and SETREPL have separate epochs. */
export interface ReceivedMetadata {
  readonly epoch: Epoch;
  readonly force: boolean;
  /** The proxy for which the metadata is meant; undefined: the command does not tell. */
  readonly recipient?: NodeAddress | undefined;
  /** The Redis servers that should be beside this proxy, according to the command. */
  readonly localAddresses: readonly NodeAddress[];
}

/** What the proxy knows already. */
export interface HeldMetadata {
  /** The epoch of the last accepted command of the same kind. */
  readonly epoch: Epoch;
  readonly announceAddress: NodeAddress;
}

/**
 * Decides whether metadata is accepted. Its epoch has to be higher than the last one, unless FORCE is set. It also
 * has to be meant for this proxy, because another proxy may have had this address before. If the command does not
 * name a proxy, all local servers have to be on the announced host of this one. Null: it is accepted.
 */
export function checkMetadata(
  request: ReceivedMetadata,
  state: HeldMetadata,
): MetadataRefusal | null {
  if (!isMeantFor(state.announceAddress, request)) return 'ERR_NOT_MY_META';
  return request.force || request.epoch > state.epoch ? null : 'OLD_EPOCH';
}

function isMeantFor(self: NodeAddress, { recipient, localAddresses }: ReceivedMetadata): boolean {
  if (recipient !== undefined) return recipient === self;
  const host = hostOf(self);
  return localAddresses.every((address) => hostOf(address) === host);
}
