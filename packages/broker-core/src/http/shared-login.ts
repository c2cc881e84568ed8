import { compileUser } from '@undermoon/acl';
import { getOwner } from '@undermoon/broker-api/internal';
import { assignProxy } from '../core/operations/proxy-ops.ts';
import { findUser } from '../core/operations/user-ops.ts';
import type { StoreCommands, StoreError } from '../core/state/command.ts';
import type { StoreState } from '../core/state/model.ts';

/**
 * Refuses to take a proxy from a cluster whose clients may log in as `default`. Only its login tells which cluster a
 * client means, and the proxies' `password` is valid in all of them. So one that still has the address would get the
 * data of the proxy's next cluster.
 */
export function checkSharedLogin(
  state: StoreState,
  command: StoreCommands['assign-proxy'],
): StoreError | null {
  const proxy = state.proxies.get(command.address);
  const owner = proxy === undefined ? null : getOwner(proxy);
  const cluster =
    owner === null || owner === command.cluster ? undefined : state.clusters.get(owner);
  if (cluster === undefined || !assignProxy(state, command).outcome.ok) return null;
  const user = findUser(cluster, 'default');
  if (user !== null && !compileUser(user.rules).isEnabled) return null;
  const message =
    `clients of cluster ${owner} that still have the address ${command.address} would reach another cluster's data, because every cluster accepts their login. ` +
    `Give them their own user, and run "undermoon user set ${owner} default off". If no client or load balancer has that address, pass --force`;
  return { ok: false, code: 'SHARED_LOGIN', message };
}
