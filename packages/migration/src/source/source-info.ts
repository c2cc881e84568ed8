import { parseInfo } from '@undermoon/resp';
import type { ServerLink } from '../protocol/server-link.ts';
import { parseCapabilities, type SourceCapabilities } from './source-capabilities.ts';

/** Properties of a source server that determine how it is read. */
export interface SourceInfo {
  readonly runId: string;
  readonly capabilities: SourceCapabilities;
  /** True if SCAN visits keys in the same order as in standalone Redis. */
  readonly isLikeRedis: boolean;
  /** True for a Redis Cluster node, where a transaction can read only one slot. */
  readonly isCluster: boolean;
  /** Optimal number of keys per MGET or UNLINK. */
  readonly keysPerCommand: number;
  /** Number of keys at the start of the transfer. */
  readonly keysTotal: number;
}

/**
 * Valkey prefetches up to this many keys per command (`prefetch-batch-max-size`) and stalls on cache misses for the
 * rest. Other servers do better with fewer, larger commands.
 */
const PREFETCHED_KEYS = 16;
const COMMAND_KEYS_MAX = 1024;

/** Queries the source's properties. If the connection is lost, the promise never settles. */
export async function fetchSourceInfo(link: ServerLink): Promise<SourceInfo> {
  const [info, size] = await Promise.all([link.call(['INFO', 'server']), link.call(['DBSIZE'])]);
  return {
    runId: parseInfo(info).get('run_id') ?? '',
    capabilities: parseCapabilities(info),
    isLikeRedis: isLikeRedis(info),
    isCluster: /^(redis|server)_mode:cluster/m.test(info),
    keysPerCommand: info.includes('valkey_version:') ? PREFETCHED_KEYS : COMMAND_KEYS_MAX,
    keysTotal: Number(size.slice(1)),
  };
}

/** Other Redis-compatible servers report their own version field. In cluster mode, the order depends on the version. */
function isLikeRedis(info: string): boolean {
  const isOther = /^(?!redis_|valkey_|gcc_)\w+_version:/m.test(info);
  return !isOther && /^(redis|server)_mode:standalone\r?$/m.test(info);
}
