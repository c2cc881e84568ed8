import { setTimeout as wait } from 'node:timers/promises';
import type { ConnectionOptions } from 'node:tls';

import { AdminError, type Credentials } from '@undermoon/admin';
import { NodeProbe } from '@undermoon/admin/internal';
import { getKeyPlacement, parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { describeError, TRANSIENT_ERROR } from '@undermoon/migration/internal';
import { getReplyText, parseInfo, type RespValue } from '@undermoon/resp';
import { isLoopbackHost } from '@undermoon/runtime/node';
import { hasSlot, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { toServerDatabase } from '@undermoon/slots/internal';

/** A source master and the slots that it owns. */
export interface SourceServer {
  readonly address: NodeAddress;
  readonly credentials: Credentials | null;
  /** TLS options, or `null` for an unencrypted connection. */
  readonly tls: ConnectionOptions | null;
  readonly slots: SlotRanges;
  /** The prefix rules of an undermoon cluster, which decide what keys are in those. Default: none. */
  readonly keyPrefixes?: readonly string[];
  /** The databases to import, as the source's clients number them. Default: only database 0. */
  readonly databases?: readonly number[];
  /** True for a server of an undermoon cluster, which stores databases other than 0 whole, and some under another number. */
  readonly isShard?: boolean;
  /** Identifies the server process. It is missing if the server reports none. */
  readonly runId?: string | undefined;
  /** Its replication ID, and that of its former master if it was promoted. */
  readonly replicationIds?: readonly string[];
  /** The `name` of the source that it belongs to. */
  readonly source?: string;
  /** Its replicas, if a broker lists them. */
  readonly replicas?: readonly NodeAddress[];
}

/** Any reply but an error. */
export type SourceReply = Exclude<RespValue, { readonly type: 'error' }>;

const BUSY_RETRY_MS = 60_000;
/** A server that runs a script sends nothing for five seconds before it starts to reply BUSY. */
const TIMEOUT_RETRY_MS = 7000;
const RETRY_DELAY_MS = 100;

/** The source is busy or did not reply in time. */
class SourceStalledError extends AdminError {
  /** For how long it is worth retrying. */
  readonly retryMs: number;

  constructor(message: string, retryMs: number) {
    super('SOURCE_SLOW', message);
    this.retryMs = retryMs;
  }
}

export const createProbe = ({ address, credentials, tls }: SourceServer): NodeProbe =>
  new NodeProbe(address, { credentials, tls });

/**
 * Sends a command to a source.
 * @throws AdminError SOURCE_SLOW for a transient error or no reply, IMPORT for any other error reply
 */
export async function querySource(
  address: NodeAddress,
  probe: NodeProbe,
  ...args: readonly string[]
): Promise<SourceReply> {
  const reply = await probe.query(...args);
  if (reply.ok) return reply.value;
  if (reply.code !== 'ERROR_REPLY') {
    const message = `the source ${address} did not reply: ${probe.failure ?? 'no reason given'}`;
    throw new SourceStalledError(message, probe.hasTimedOut ? TIMEOUT_RETRY_MS : 0);
  }
  if (probe.requiresAuth)
    throw new AdminError(
      'IMPORT',
      `the source ${address} rejected the login: missing or wrong password`,
    );
  const message = describeError(args.join(' '), address, reply.message);
  if (TRANSIENT_ERROR.test(reply.message)) throw new SourceStalledError(message, BUSY_RETRY_MS);
  throw new AdminError('IMPORT', message);
}

/** Repeats an operation that fails because a source runs a slow script or loads its data, for up to a minute. */
export async function retryWhileStalled<T>(operation: () => Promise<T>): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      const retryMs = error instanceof SourceStalledError ? error.retryMs : 0;
      if (performance.now() - startedAt >= retryMs) throw error;
    }
    await wait(RETRY_DELAY_MS);
  }
}

/** The source is a replica. */
export class SourceIsReplicaError extends AdminError {
  readonly address: NodeAddress;
  /** Its master, with the same login. */
  readonly master: SourceServer | null;
  readonly replicationId: string | undefined;

  constructor(replica: SourceServer, info: ReadonlyMap<string, string>) {
    super('IMPORT', `the source ${replica.address} is a replica. Import from its master instead`);
    const address = resolvePeerAddress(replica, info.get('master_host'), info.get('master_port'));
    this.address = replica.address;
    this.replicationId = info.get('master_replid');
    this.master = address === null ? null : { ...replica, address };
  }
}

/** Returns the address of a server that another one names by its own view of the network. */
export function resolvePeerAddress(
  { address }: SourceServer,
  host = '',
  port = '',
): NodeAddress | null {
  const ownHost = address.replace(/:\d+$/, '');
  const isOnOwnHost = isLoopbackHost(host) && !isLoopbackHost(ownHost.replaceAll(/^\[|\]$/g, ''));
  return parseNodeAddress(
    `${isOnOwnHost ? ownHost : host.includes(':') ? `[${host}]` : host}:${port}`,
  );
}

/**
 * Checks that a server can be imported.
 * @returns The server with its run ID and the databases that have keys, which always include database 0.
 * @throws AdminError IMPORT if it is a replica or a proxy, or SOURCE_SLOW if it does not reply
 */
export async function checkSourceServer(server: SourceServer): Promise<SourceServer> {
  const { address } = server;
  const probe = createProbe(server);
  const info = getReplyText(await querySource(address, probe, 'INFO').finally(() => probe.close()));
  if (info === null) throw new AdminError('IMPORT', `the source ${address} sent no INFO`);
  if (/^undermoon_version:/m.test(info)) {
    // A proxy shows one database at a time, and hides the failovers of its servers.
    const message = `the source ${address} is an undermoon proxy. Import through its broker instead, with http://broker:port/cluster`;
    throw new AdminError('IMPORT', message);
  }
  if (/^(redis|server)_mode:sentinel/m.test(info)) {
    const message = `the source ${address} is a Sentinel. Use redis+sentinel://${address}/master-name`;
    throw new AdminError('IMPORT', message);
  }
  if (/^role:slave/m.test(info)) throw new SourceIsReplicaError(server, parseInfo(info));
  const others = info.matchAll(/^db([1-9]\d*):keys=[1-9]/gm);
  const databases = [0, ...Array.from(others, ([, database]) => Number(database))];
  const ids = info.matchAll(/^master_replid2?:(?!0{40})(\w+)/gm);
  const replicationIds = Array.from(ids, ([, id = '']) => id);
  return { ...server, databases, replicationIds, runId: parseInfo(info).get('run_id') };
}

/** One of the `databases` of a source server. */
export interface SourceDatabase {
  readonly server: SourceServer;
  readonly database: number;
  /** The number that it has on the server. */
  readonly serverDatabase: number;
  /** The slots of the keys that the server owns in it. */
  readonly slots: SlotRanges;
  /** For messages. */
  readonly name: string;
  /** Its index in `listSourceDatabases`. */
  readonly rank: number;
}

/** Lists the databases to import, in the order of precedence. */
export function listSourceDatabases(servers: readonly SourceServer[]): readonly SourceDatabase[] {
  const pairs = servers.flatMap((server) =>
    listDatabases([server])
      .toSorted((a, b) => a - b)
      .map((database) => ({ server, database })),
  );
  return pairs.map(({ server, database }, rank) => {
    const name = database === 0 ? server.address : `database ${database} of ${server.address}`;
    const isUnsharded = server.isShard === true && database !== 0;
    const serverDatabase = isUnsharded ? toServerDatabase(database) : database;
    const slots: SlotRanges = isUnsharded ? [[0, SLOT_COUNT - 1]] : server.slots;
    return { server, database, serverDatabase, slots, name, rank };
  });
}

/** Checks whether a key of a source database is its server's own, and not a copy that a slot migration has left. */
export function ownsKey(
  { server, slots }: Pick<SourceDatabase, 'server' | 'slots'>,
  key: Uint8Array,
): boolean {
  return hasSlot(slots, getKeyPlacement(server).getKeySlot(key));
}

/** Returns the databases to import from any of the servers. */
export function listDatabases(servers: readonly SourceServer[]): readonly number[] {
  return [...new Set(servers.flatMap(({ databases = [0] }) => databases))];
}
