import type { StoredProxy } from '@undermoon/broker-api';

/** Checks whether a proxy accepts no clients, or has recovered from that too recently to be trusted. */
export function isUnusable(proxy: StoredProxy | undefined): boolean {
  return proxy?.clientOutage !== undefined && proxy.clientOutage.phase !== 'over';
}
