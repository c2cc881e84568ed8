// Decides how a server gets into its assigned role. A reset or a REPLICAOF erases its data, which may be the only
// copy, so each is preceded by steps that can refuse it.
//
// A driver (`NodeWorker`, or the simulator's model) observes the server, and then alternates between calling
// `nextAction` and performing the step that it returns. Steps wait for other hosts, and the assignment can change
// meanwhile.
//
// Invariant: no step begins once the check is stale, and the role changes only after every preparation has succeeded.

import {
  getRoleChange,
  type NodeAssignment,
  type ObservedRole,
  type RoleChange,
} from './replication.ts';

/** A step that must succeed before the role changes. */
export type Preparation =
  /** Proves that the server's data belongs to undermoon. See `Ownership`. */
  | { readonly kind: 'prove-ownership' }
  /**
   * Brings the server's replication credentials up to date. `isNew` means that it is about to follow a master. A master
   * issues credentials only once its own data is trusted.
   */
  | { readonly kind: 'log-in'; readonly isNew: boolean }
  /** Checks that the assigned master has been promoted with its data intact. */
  | { readonly kind: 'check-successor' }
  /** Empties a replica that has data from an earlier use. */
  | { readonly kind: 'reset' }
  /** Checks that replication would skip no write. See `KvrocksGuard`. */
  | { readonly kind: 'check-replication' }
  /** Pauses the writes of a former master whose proxy is down. See `FormerMaster`. */
  | { readonly kind: 'pause' };

/** The next step of a check. Any step but a preparation ends the check. */
export type RoleStep =
  | Preparation
  | RoleChange
  /** The server must keep replicating from the former master until the takeover is complete. */
  | { readonly kind: 'await-takeover' }
  /** There is nothing more to do until the next check. */
  | { readonly kind: 'wait' };

/** What one check of a server knows so far. */
export interface RoleCheck {
  /** The assignment when the server was observed. */
  readonly desired: NodeAssignment;
  readonly observed: ObservedRole;
  /** True if the observed server may have data from an earlier use. */
  readonly mustReset: boolean;
  /** True for a master that will be served with the data that it has. */
  readonly keepsData: boolean;
  /** True if the assignment or the server may have changed since the check began, or the driver has stopped. */
  readonly isStale: boolean;
  /** True once the former master can no longer accept writes. */
  readonly mayPromote: boolean;
  /** True if the master withholds the credentials only because the full sync must wait for its turn. */
  readonly isQueued: boolean;
  /** Whether each preparation that this check has performed succeeded. */
  readonly results: Partial<Record<Preparation['kind'], boolean>>;
}

const WAIT: RoleStep = { kind: 'wait' };

/** Returns the next step that brings a server into its assigned role. */
export function nextAction(check: RoleCheck): RoleStep {
  if (check.isStale) return WAIT;
  const change = getRoleChange(check.desired, check.observed);
  if (change?.kind === 'promote' && !check.mayPromote) return { kind: 'await-takeover' };
  for (const step of listPreparations(check, change)) {
    const hasSucceeded = check.results[step.kind];
    if (hasSucceeded === undefined) return step;
    // A place in the queue also shows that the master's data is trusted, so the reset need not wait for the turn.
    const mayReset = step.kind === 'log-in' && check.isQueued && check.mustReset;
    if (!hasSucceeded && !mayReset) return WAIT;
  }
  // A queued replica gets here without credentials. It has been reset, but must not follow its master yet.
  return change !== null && check.results['log-in'] === true ? change : WAIT;
}

/** Lists the steps that must precede a change, in order. Credentials are kept up to date even without a change. */
function listPreparations(check: RoleCheck, change: RoleChange | null): Preparation[] {
  const { desired, observed } = check;
  const mustReset = desired.role === 'replica' && check.mustReset;
  const isPromotion = change?.kind === 'promote';
  // A reset detaches a replica, so it then has to follow its master again.
  const isNew = change?.kind === 'follow' || mustReset;
  // The coordinator of undermoon 0.6.2 expects an immediate demotion, and promotes a replica whatever data it has.
  const isManaged = desired.leaseMs !== null;
  const mayHaveOnlyCopy = observed.kind !== 'replica' && desired.peers.length > 0;
  const steps: Preparation[] = [];
  // This is first, so that a server with foreign data also keeps its credentials and its own master.
  if (isNew || (isPromotion && !check.keepsData)) steps.push({ kind: 'prove-ownership' });
  steps.push({ kind: 'log-in', isNew });
  if (isNew && isManaged && mayHaveOnlyCopy) steps.push({ kind: 'check-successor' });
  if (mustReset) steps.push({ kind: 'reset' });
  if (change?.kind === 'follow' && isManaged) steps.push({ kind: 'check-replication' });
  if (isPromotion) steps.push({ kind: 'pause' });
  return steps;
}
