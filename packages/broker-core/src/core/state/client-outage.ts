import type { StoredProxy } from '@undermoon/broker-api';

/** Checks whether a proxy accepts no clients, or has not done so for long enough since. */
export function isUnusable(proxy: StoredProxy | undefined): boolean {
  return proxy?.clientOutage !== undefined && proxy.clientOutage.phase !== 'over';
}
