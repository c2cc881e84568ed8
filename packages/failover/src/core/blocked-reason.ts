/** Why a proxy with a dead master is not failed over. */
export type BlockedReason =
  /** The replica's proxy is unresponsive or marked as failed. */
  | 'PARTNER_DOWN'
  /** The replica cannot be reached either. */
  | 'REPLICA_DOWN'
  /** It is unknown whether the replica is in sync. */
  | 'COPY_UNKNOWN'
  /** The replica was last in sync too long before the master failed. */
  | 'COPY_OLD'
  /** Masters of most proxies are out of reach at the same time. */
  | 'MASS_FAILURE';
