import { sumKeyCounts } from '@undermoon/slots/internal';
import type { ServerUsage } from './proxy-report.ts';

/** Reads the fields of INFO. `save` is the value of that setting, or `null` if it is unknown. */
export function parseServerUsage(
  fields: ReadonlyMap<string, string>,
  save: string | null,
): ServerUsage {
  const read = (name: string): number => {
    const value = Number(fields.get(name));
    return Number.isFinite(value) && value > 0 ? value : 0;
  };
  const engine = ['valkey', 'kvrocks'].find((name) => fields.has(`${name}_version`)) ?? 'redis';
  const sizeBytes = read('repl_backlog_size');
  const time = Math.floor(read('server_time_usec') / 1000);
  const backlog = { sizeBytes, offset: read('master_repl_offset'), time };
  const thread = fields.has('used_cpu_sys_main_thread') ? '_main_thread' : '';
  const cpuSeconds = read(`used_cpu_sys${thread}`) + read(`used_cpu_user${thread}`);
  const limitedBy = findReachedLimit(fields);
  return {
    engine,
    version: fields.get(`${engine}_version`) ?? '',
    uptimeSeconds: read('uptime_in_seconds'),
    keyCount: sumKeyCounts(fields),
    usedBytes: Math.max(0, read('used_memory') - read('mem_not_counted_for_evict')),
    startupBytes: read('used_memory_startup'),
    residentBytes: read('used_memory_rss'),
    maxBytes: read('maxmemory'),
    systemBytes: read('total_system_memory'),
    evictionPolicy: fields.get('maxmemory_policy') ?? 'noeviction',
    evictedKeysTotal: read('evicted_keys'),
    expiredKeysTotal: read('expired_keys'),
    hitsTotal: read('keyspace_hits'),
    missesTotal: read('keyspace_misses'),
    hasAof: read('aof_enabled') === 1,
    save,
    hasSaveError:
      ['aof_last_write_status', 'rdb_last_bgsave_status'].some(
        (name) => fields.get(name) === 'err',
      ) ||
      // Redis schedules another rewrite if it has no AOF yet, and persists nothing meanwhile.
      (fields.get('aof_last_bgrewrite_status') === 'err' && read('aof_rewrite_scheduled') === 1),
    ...(sizeBytes > 0 && time > 0 && { backlog }),
    ...(cpuSeconds > 0 && { cpuSeconds }),
    ...(limitedBy && { limitedBy }),
    ...(hasVectorWrites(fields) && { hasVectorWrites: true }),
  };
}

function findReachedLimit(fields: ReadonlyMap<string, string>): ServerUsage['limitedBy'] {
  // Replicas count towards the limit, but not as connected clients.
  const count = Number(fields.get('connected_clients')) + Number(fields.get('connected_slaves'));
  if (count >= (Number(fields.get('maxclients')) || Infinity)) return 'maxclients';
  // INFO has this field only while min-replicas-to-write is in effect.
  const lacksReplica =
    fields.get('role') === 'master' && fields.get('min_slaves_good_slaves') === '0';
  return lacksReplica ? 'min-replicas-to-write' : undefined;
}

/**
 * Checks the sections `server` and `commandstats` of INFO for a server whose replicas may lack writes: Redis 8 does not
 * replicate a VADD that updates an element. No release is known to have fixed that, so later ones count too.
 */
export function hasVectorWrites(fields: ReadonlyMap<string, string>): boolean {
  const major = Number(fields.get('redis_version')?.split('.')[0]);
  return major >= 8 && (fields.has('cmdstat_VADD') || fields.has('cmdstat_vadd'));
}

/** Formats a server's product and minor version, such as `redis 7.0`. Replication between releases can lose data. */
export function formatRelease({ engine, version }: ServerUsage): string {
  return `${engine} ${version.split('.', 2).join('.')}`;
}
