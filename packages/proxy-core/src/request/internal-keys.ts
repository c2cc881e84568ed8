// Decides which internal key names a client sees in replies and notifications.
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import { NAMESPACE_PREFIX } from '../protocol/key-namespace.ts';
import { isReservedKey, startsWith } from '../protocol/reserved-names.ts';
import type { LocalClient } from './context.ts';
import { isInCluster } from './routes.ts';

/** Checks whether the client is another proxy or an administrator, which see the servers' keys as they are. */
export function seesInternalKeys({ session }: LocalClient): boolean {
  return hasPermissions(session.principal, PERMISSION.INTERNAL);
}

/**
 * Checks whether the stored key `bytes[start, end)` is hidden from the client. The keys of emulated databases are
 * not hidden on the standalone port, where they belong to the client that selects them.
 */
export function isHiddenKey(
  client: LocalClient,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (!isReservedKey(bytes, start, end) || seesInternalKeys(client)) return false;
  return isInCluster(client) || !startsWith(NAMESPACE_PREFIX, bytes, start, end);
}
