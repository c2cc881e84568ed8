import { REDIS_VERSION } from '../../stats/info.ts';

/**
 * The INFO of a tenant: only what client libraries read when they connect. Any statistic would reveal the activity of
 * other tenants.
 */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  Server: [`redis_version:${REDIS_VERSION}`, 'redis_mode:standalone'],
  Persistence: ['loading:0'],
  Replication: [],
  Cluster: ['cluster_enabled:0'],
  Keyspace: [],
};

/** Returns the text of INFO for a tenant, given the lines of its Replication section. */
export function formatTenantInfo(args: readonly Buffer[], replication: readonly string[]): string {
  const requested = args.slice(1).map((arg) => arg.toString('latin1', 0, 32).toLowerCase());
  const isAll =
    args.length === 1 || requested.some((name) => /^(?:default|all|everything)$/.test(name));
  return Object.entries({ ...SECTIONS, Replication: replication })
    .filter(([name]) => isAll || requested.includes(name.toLowerCase()))
    .map(([name, fields]) => [`# ${name}`, ...fields, ''].join('\r\n'))
    .join('\r\n');
}
