// Health is needed most while the storage is down, so it is then served from the last known state and tokens.
import { BROKER_ROUTES } from '@undermoon/broker-api';
import type { Clock } from '@undermoon/runtime';
import type { FastifyRequest } from 'fastify';
import type { SharedStorage } from '../persistence/meta-storage.ts';
import { isFromMonitor } from './in-process-client.ts';

const REFRESH_WAIT_MS = 1000;
/** Enough for a storage that has recovered. */
const RETRY_WAIT_MS = 100;
const failing = new WeakSet<SharedStorage>();

/** Checks whether a request only shows health. No decision may depend on its response, which has no secrets or key names. */
export function isDiagnosticRead({ method, routeOptions, raw }: FastifyRequest): boolean {
  const { url, config } = routeOptions;
  if (method !== 'GET' || config.access?.role !== 'read') return false;
  if (url === BROKER_ROUTES.events.path) return isFromMonitor(raw.socket);
  return config.needsLeader === true || url === BROKER_ROUTES.problems.path;
}

/** Resolves to whether the state could be refreshed within a second. After a failure, it waits only briefly. */
export function tryRefresh(
  storage: SharedStorage,
  { clock, readAgeMsMax }: { readonly clock: Clock; readonly readAgeMsMax: number },
): Promise<boolean> {
  return new Promise((resolve) => {
    const settle = (isUp: boolean): void => {
      cancel();
      if (isUp) failing.delete(storage);
      else failing.add(storage);
      resolve(isUp);
    };
    const cancel = clock.after(failing.has(storage) ? RETRY_WAIT_MS : REFRESH_WAIT_MS, () =>
      settle(false),
    );
    storage.refresh(readAgeMsMax).then(
      () => settle(true),
      () => settle(false),
    );
  });
}
