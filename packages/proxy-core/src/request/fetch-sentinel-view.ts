import type { SentinelView } from './sentinel-view.ts';
import type { LocalClient, ProxyContext } from './context.ts';

/** Checks whether the client's port also acts as a Sentinel. */
export function isSentinelPort({ session, context }: LocalClient): boolean {
  return session.port === 'standalone' && context.options.upstream === null;
}

/**
 * Fetches the control plane's view, which keeps it probing the other proxies.
 * @param names The master names that a client is looking up.
 */
export function fetchSentinelView(
  { admin }: ProxyContext,
  names: readonly string[],
  callback: (view: SentinelView) => void,
): void {
  admin.execute(['SENTINEL', ...names], (json) => {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the control plane of this process wrote it
    callback(JSON.parse(String(json)) as SentinelView);
  });
}
