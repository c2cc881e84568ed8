import {
  getAddressHost,
  getAddressPort,
  joinHostPort,
  type NodeAddress,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import { type MetricsServer, serveMetrics } from '@undermoon/runtime/node';
import { getErrorMessage } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import type { ProxyOptions } from '../options/options.ts';
import { formatProxyMetrics } from '../stats/proxy-metrics.ts';
import type { ProxyStats } from '../stats/stats-snapshot.ts';

/**
 * Opens the port of `metricsAddress`, or returns `null` if that is unset.
 * @throws ProxyError LISTEN_FAILED.
 */
export async function openMetricsPort(
  { metricsAddress: address, logger }: ProxyOptions,
  getStats: () => ProxyStats,
): Promise<MetricsServer | null> {
  if (address === null) return null;
  try {
    return await serveMetrics({ address, logger, collect: () => formatProxyMetrics(getStats()) });
  } catch (cause) {
    const message = getErrorMessage(cause);
    throw new ProxyError('LISTEN_FAILED', message, { cause });
  }
}

/** Returns where others reach the metrics port: a wildcard host is replaced with the one that the proxy announces. */
export function getAnnouncedMetricsAddress(
  listening: string | null,
  announced: NodeAddress,
): NodeAddress | undefined {
  const address = parseNodeAddress(listening);
  if (address === null) return undefined;
  if (!['0.0.0.0', '::'].includes(getAddressHost(address))) return address;
  const reachable = joinHostPort(getAddressHost(announced), `${getAddressPort(address)}`);
  return parseNodeAddress(reachable) ?? undefined;
}
