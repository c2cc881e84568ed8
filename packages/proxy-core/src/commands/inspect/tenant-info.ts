import { encodeClientReply } from '../../request/encode-reply.ts';
import type { LocalClient } from '../../request/context.ts';
import { REDIS_VERSION } from '../../stats/info.ts';

/** What client libraries read when they connect. Every statistic would reveal the activity of other tenants. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  Server: [`redis_version:${REDIS_VERSION}`, 'redis_mode:standalone'],
  Persistence: ['loading:0'],
  Replication: ['role:master'],
  Cluster: ['cluster_enabled:0'],
  Keyspace: [],
};

/** Handles INFO for a tenant. */
export function tenantInfo(client: LocalClient, args: readonly Buffer[]): void {
  const requested = args.slice(1).map((arg) => arg.toString('latin1', 0, 32).toLowerCase());
  const isAll =
    args.length === 1 || requested.some((name) => /^(?:default|all|everything)$/.test(name));
  const text = Object.entries(SECTIONS)
    .filter(([name]) => isAll || requested.includes(name.toLowerCase()))
    .map(([name, fields]) => [`# ${name}`, ...fields, ''].join('\r\n'))
    .join('\r\n');
  client.reply(encodeClientReply(client, (writer) => writer.verbatim('txt', text)));
}
