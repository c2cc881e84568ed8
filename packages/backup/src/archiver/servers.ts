import type { NodeAccess } from '@undermoon/admin';
import { getConnectOptions } from '@undermoon/admin/internal';
import {
  getAddressHost,
  getAddressPort,
  getReplicaRunId,
  listReplicationIds,
  type NodeMeta,
  parseHistory,
  RECORD_KEY,
} from '@undermoon/cluster-meta';
import { parseRecord } from '@undermoon/migration/internal';
import type { ReplicationStreamOptions } from '@undermoon/replication-stream';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { type SlotRanges, unionRanges } from '@undermoon/slots';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import { BackupError } from '../errors.ts';
import { ANNOUNCED_HOST, type Sample } from './decisions.ts';

/** A server that hangs must not delay the marks of the others. */
const TIMEOUTS = { connectTimeoutMs: 1000, commandTimeoutMs: 500 };
/** For a query that is not repeated in the next round. */
const SINGLE_QUERY_TIMEOUTS = { connectTimeoutMs: 10_000, commandTimeoutMs: 10_000 };
const TOO_OLD = 'backups need Redis 7 or later, or Valkey';
const TOO_FEW_DATABASES = 'it has fewer than 16 databases; set "databases 17"';
const INFO_SECTIONS = ['memory', 'persistence', 'stats', 'commandstats', 'keyspace'];
const ENCODING_SETTINGS = ['*-max-listpack-*', '*-intset-*', 'stream-node-*', 'hll-sparse-*'];

/** One round of samples. Each server is in exactly one of the maps. */
export interface Survey {
  readonly samples: ReadonlyMap<string, Sample>;
  readonly failures: ReadonlyMap<string, string>;
}

/** Queries to the Redis servers of a cluster. None changes their data. */
export class Servers {
  readonly access: NodeAccess;
  readonly #clients = new Map<string, RedisControlClient>();
  #isClosed = false;

  constructor(access: NodeAccess) {
    this.access = access;
  }

  /** @throws BackupError REFUSED if every server rejects the password */
  async survey(nodes: readonly NodeMeta[]): Promise<Survey> {
    this.#disconnect(nodes);
    const samples = new Map<string, Sample>();
    const failures = new Map<string, string>();
    await Promise.all(
      nodes.map(async (node) => {
        const sample = await this.#sample(node);
        if (typeof sample === 'string') failures.set(node.address, sample);
        else samples.set(node.address, sample);
      }),
    );
    if (nodes.every(({ address }) => failures.get(address)?.startsWith('NOAUTH'))) {
      throw new BackupError(
        'REFUSED',
        'the Redis servers reject the login. Give the archiver their backend_password',
      );
    }
    return { samples, failures };
  }

  /** Returns the samples of the servers that can be trusted, by address. */
  async readSamples(nodes: readonly NodeMeta[]): Promise<Map<string, Sample>> {
    const results = await Promise.all(nodes.map((node) => this.#sample(node)));
    const samples = results.filter((result) => typeof result !== 'string');
    return new Map(samples.map((sample) => [sample.address, sample]));
  }

  /**
   * Returns the replication offsets of the servers that reply, by address.
   * @param pauseMs First pauses their writes for this long. A server that refuses just goes on.
   */
  async readOffsets(addresses: readonly string[], pauseMs?: number): Promise<Map<string, number>> {
    const offsets = new Map<string, number>();
    await Promise.all(
      addresses.map(async (address) => {
        const client = this.#getClient(address);
        if (pauseMs !== undefined) void pauseWrites(client, pauseMs);
        const reply = await client.call(['INFO', 'replication']);
        if (!reply.ok) return;
        const info = parseInfo(getReplyText(reply.value) ?? '');
        offsets.set(address, Number(info.get('master_repl_offset')));
      }),
    );
    return offsets;
  }

  /** Returns the settings that decide how values are encoded, or `null` if the server does not reply. */
  async readEncodings(address: string): Promise<Record<string, string> | null> {
    const reply = await this.#getClient(address).call(['CONFIG', 'GET', ...ENCODING_SETTINGS]);
    // Where CONFIG is disabled, a replay uses the defaults.
    if (!reply.ok) return /^(?:NOPERM|ERR unknown command)/.test(reply.message) ? {} : null;
    const texts = getReplyItems(reply.value).map((item) => getReplyText(item) ?? '');
    return Object.fromEntries(
      texts.flatMap((name, i) => (i % 2 === 0 ? [[name, texts[i + 1] ?? '']] : [])),
    );
  }

  /** Later queries fail, so that a round that is still running opens nothing. */
  close(): void {
    this.#isClosed = true;
    this.#disconnect([]);
  }

  #disconnect(kept: readonly NodeMeta[]): void {
    for (const [address, client] of this.#clients) {
      if (kept.some((node) => node.address === address)) continue;
      client.destroy();
      this.#clients.delete(address);
    }
  }

  /** Returns the reason if the server's data cannot be trusted. */
  async #sample({ address, role, sync }: NodeMeta): Promise<Sample | string> {
    const client = this.#getClient(address);
    // The record comes first, so that the offset includes everything that `taken` promises.
    const [selected, recordReply, infoReply] = await Promise.all([
      client.call(['SELECT', `${BOOKKEEPING_DATABASE}`]),
      client.call(['GET', RECORD_KEY]),
      client.call(['INFO', 'server', 'replication', ...INFO_SECTIONS]),
    ]);
    if (!selected.ok) return selected.message.replace(/^ERR DB index.*/, TOO_FEW_DATABASES);
    if (!recordReply.ok) return recordReply.message;
    if (!infoReply.ok) return infoReply.message.replace('ERR syntax error', TOO_OLD);
    const info = parseInfo(getReplyText(infoReply.value) ?? '');
    const record = parseRecord(getReplyText(recordReply.value) ?? '');
    if (record === null) return `${RECORD_KEY} is malformed`;
    if (sync === undefined) return 'its proxy has not reported yet, or runs undermoon 0.6';
    const isRecorded =
      role === 'master'
        ? info.get('run_id') === sync.masterRunId && info.get('role') === 'master'
        : info.get('run_id') === getReplicaRunId(sync, address) &&
          info.get('master_link_status') === 'up';
    if (!isRecorded) return 'it has restarted, or is changing its role';
    const taken = record
      .filter(({ state }) => state === 'taken')
      .reduce<SlotRanges>((all, { ranges }) => unionRanges(all, ranges), []);
    const hasStrayKeys = record.some(({ state }) => state !== 'taken');
    return { address, info, taken, hasStrayKeys, repliedAt: performance.now() };
  }

  #getClient(address: string): RedisControlClient {
    const client = this.#clients.get(address) ?? createClient(address, this.access, TIMEOUTS);
    this.#clients.set(address, client);
    if (this.#isClosed) client.destroy();
    return client;
  }
}

/** Returns a server's current and previous replication ID, or the reason why they are unknown. */
export async function readReplicationIds(
  address: string,
  access: NodeAccess,
): Promise<string[] | string> {
  const client = createClient(address, access, SINGLE_QUERY_TIMEOUTS);
  const reply = await client.call(['INFO', 'replication']);
  client.destroy();
  if (!reply.ok) return `${address}: ${reply.message}`;
  const info = parseInfo(getReplyText(reply.value) ?? '');
  return listReplicationIds(parseHistory(info));
}

/** Returns the options with which a replication stream connects to a server as an archiver. */
export function getStreamOptions(
  address: string,
  { credentials, tls }: NodeAccess,
): ReplicationStreamOptions {
  return {
    host: getAddressHost(address),
    port: getAddressPort(address),
    ...(tls && { tls }),
    ...(credentials && { password: credentials.password }),
    ...(credentials?.username && { username: credentials.username }),
    announcedHost: ANNOUNCED_HOST,
  };
}

async function pauseWrites(client: RedisControlClient, ms: number): Promise<void> {
  if (!(await client.call(['CLIENT', 'PAUSE', `${ms}`, 'WRITE'])).ok) return;
  // A server whose clients all wait notices the end only at its next tick, up to 100 ms later. This shortens no pause.
  await sleep(systemClock, ms + 1);
  await client.call(['CLIENT', 'PAUSE', '0', 'WRITE']);
}

function createClient(
  address: string,
  access: NodeAccess,
  timeouts: typeof TIMEOUTS,
): RedisControlClient {
  const { credentials } = access;
  // With `logins`, a rejected connection is closed, so that the next round logs in again.
  const logins = credentials && (() => [credentials]);
  return new RedisControlClient({ ...getConnectOptions(address, access), ...timeouts, logins });
}
