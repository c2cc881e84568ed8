import type { ServerLink } from './server-link.ts';
import { parseAbilities, type SourceAbilities } from './source-abilities.ts';

/** What kind of server a source is. */
export interface SourceTraits {
  /** The id of its process. */
  readonly run: string;
  readonly abilities: SourceAbilities;
  /** Whether SCAN lists the keys in the order of Redis. */
  readonly isLikeRedis: boolean;
  /** Whether it is a node of a Redis Cluster, which reads only keys of one slot at one moment. */
  readonly isCluster: boolean;
  /** How many strings it reads best with one MGET. */
  readonly mgetKeys: number;
  /** How many keys it had at the beginning. */
  readonly keysTotal: number;
}

/**
 * Valkey fetches up to so many keys of a command from memory side by side (`prefetch-batch-max-size`), and waits for each of the others in
 * turn. For other servers fewer commands are better.
 */
const PREFETCHED_KEYS = 16;
const MGET_KEYS_MAX = 1024;

/** If the connection is lost, the promise never resolves. */
export async function askTraits(link: ServerLink): Promise<SourceTraits> {
  const [info, size] = await Promise.all([link.ask(['INFO', 'server']), link.ask(['DBSIZE'])]);
  return {
    run: /^run_id:(\w+)/m.exec(info)?.[1] ?? '',
    abilities: parseAbilities(info),
    isLikeRedis: isLikeRedis(info),
    isCluster: /^(redis|server)_mode:cluster/m.test(info),
    mgetKeys: info.includes('valkey_version:') ? PREFETCHED_KEYS : MGET_KEYS_MAX,
    keysTotal: Number(size.slice(1)),
  };
}

/**
 * Whether SCAN lists keys in the order of Redis. Other servers with the same protocol tell their name. In a cluster
 * the order depends on the version.
 */
function isLikeRedis(info: string): boolean {
  const isOther = /^(?!redis_|valkey_|gcc_)\w+_version:/m.test(info);
  return !isOther && /^(redis|server)_mode:standalone\r?$/m.test(info);
}
