import type { UpstreamOption } from '@undermoon/proxy-core';
import {
  findServerCredentials,
  resolveUpstream,
} from '@undermoon/proxy-core/internal/options/upstream-option';

interface UpstreamSettings {
  readonly upstream: string | null;
  readonly upstream_sentinel_name: string | null;
}

/** Converts the settings to the `upstream` option. */
export function toUpstream(values: UpstreamSettings): UpstreamOption | null {
  const name = values.upstream_sentinel_name;
  const upstream = values.upstream && addSchemes(values.upstream);
  return name === null || upstream === null ? upstream : { sentinel: [upstream], name };
}

/** Returns the servers' login in `upstream`, or `null` if it has none or is invalid. */
export function findLoginInUrl(values: UpstreamSettings): ReturnType<typeof findServerCredentials> {
  try {
    const upstream = resolveUpstream({ upstream: toUpstream(values) });
    return upstream && findServerCredentials(upstream);
  } catch {
    // `createProxyServer` reports the error.
    return null;
  }
}

/** Turns a list of `host:port` into URLs. Commas before an `@` belong to a password. */
function addSchemes(upstream: string): string {
  return upstream.includes('://')
    ? upstream
    : `redis://${upstream.replaceAll(/,\s*(?!.*@)/g, ',redis://')}`;
}
