// Decides which internal key names a client sees in replies and notifications.
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import { isReservedKey } from '../protocol/reserved-names.ts';
import type { LocalClient } from './context.ts';

/** Checks whether the client is another proxy or an administrator, which see the servers' keys as they are. */
export function seesInternalKeys({ session }: LocalClient): boolean {
  return hasPermissions(session.principal, PERMISSION.INTERNAL);
}

/** Checks whether the stored key `bytes[start, end)` is hidden from the client. */
export function isHiddenKey(
  client: LocalClient,
  bytes: Uint8Array,
  start: number,
  end: number,
): boolean {
  return isReservedKey(bytes, start, end) && !seesInternalKeys(client);
}
