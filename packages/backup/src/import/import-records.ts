// An import of a running source records which keys it wrote, so that a repeated one can tell the keys that the source
// has deleted from the cluster's own. The records are one hash in each master's bookkeeping database, which clients and
// restores never see:
//
//   <record ID>         A `Header` as JSON. Every master has it, from before the first write.
//   <record ID>/<part>  Fingerprints of the keys, as `KeyOwners.listWritten` returns them. One master has each part.
import type { Buffer } from 'node:buffer';

import { IMPORT_RECORDS_KEY as KEY } from '@undermoon/cluster-meta';
import { FingerprintSet } from '@undermoon/migration/internal';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { tryParseJson } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import { countFlushes } from './flush-watch.ts';
import { ImportClient } from './import-client.ts';
import { listSourceDatabases, type SourceDatabase, type SourceServer } from './source-server.ts';
import { getTargetDatabase, type TargetServers } from './target-clients.ts';
import { fetchMasters } from './target-memory.ts';

const VERSION = 1;
const RETENTION_MS = 30 * 24 * 3_600_000;
/** The share of a master's free memory that fingerprints may take. */
const FREE_SHARE = 0.25;

/** Describes the import of one database of one source server. Later versions must keep all fields but `partCount`. */
interface Header {
  readonly version: number;
  /** The `name` of the source. */
  readonly source: string;
  readonly address: string;
  readonly runId: string | null;
  readonly replicationId: string | null;
  readonly database: number;
  /** The database of the cluster. */
  readonly to: number;
  /** The result of `stampFlushes` before the first write. */
  readonly flushStamp: string;
  /** `null` if the keys are not recorded, as after a crash. */
  readonly partCount: number | null;
}

/** An earlier import from one of the current sources. */
export interface EarlierImport {
  /** The database of the cluster, or `null` if any may have been written. */
  readonly to: number | null;
  /**
   * False if the source is another process, which may have lost keys that it never deleted. Also false if the cluster
   * may have been flushed, after which keys of the same names are its own.
   */
  readonly isConclusive: boolean;
  /** The keys that it wrote, or `null` if they are unknown. */
  readonly keys: FingerprintSet | null;
}

/** The import records of a cluster. Only the holder of its lease may use them. */
export class ImportRecords {
  readonly #target: TargetServers;
  readonly #importId: string;
  /** The IDs of the records that this import makes obsolete. */
  readonly #superseded = new Set<string>();
  #flushStamp = '';

  constructor(target: TargetServers, importId: string) {
    this.#target = target;
    this.#importId = importId;
  }

  /**
   * Reads what earlier imports of the same servers and databases wrote.
   * @param unfinished The sources in `listUnfinished`, which is all that 0.1 records.
   * @param supersedes True if this import takes over their keys.
   */
  findEarlier(
    servers: readonly SourceServer[],
    unfinished: readonly string[],
    supersedes: boolean,
  ): Promise<EarlierImport[]> {
    return withMasters(this.#target, async (clients) => {
      const headers = [...(await readHeaders(clients))];
      const flushStamp = await stampFlushes(clients);
      const earlier: EarlierImport[] = [];
      for (const [id, header] of headers) {
        if (!this.#isRepeated(header, servers)) continue;
        if (supersedes) this.#superseded.add(id);
        const isConclusive =
          header.flushStamp === flushStamp && servers.some(({ runId }) => runId === header.runId);
        earlier.push({ to: header.to, isConclusive, keys: await readKeys(clients, id, header) });
      }
      const unrecorded = unfinished.filter(
        (name) => !headers.some(([, one]) => one.source === name),
      );
      if (servers.some(({ source = '' }) => unrecorded.includes(source)))
        earlier.push({ to: null, isConclusive: false, keys: null });
      return earlier;
    });
  }

  /**
   * Records that the servers are being imported.
   * @param isEmpty True if the cluster has no keys, so that all other records are obsolete.
   */
  begin(servers: readonly SourceServer[], isEmpty: boolean): Promise<void> {
    return withMasters(this.#target, async (clients) => {
      this.#flushStamp = await stampFlushes(clients);
      if (isEmpty) await Promise.all(clients.map((client) => client.call('UNLINK', KEY)));
      for (const source of listSourceDatabases(servers))
        await this.#writeHeader(clients, source, null);
    });
  }

  /**
   * Records the keys that were written, unless the masters are short of memory.
   * @param written The result of `KeyOwners.listWritten`.
   */
  async end(
    servers: readonly SourceServer[],
    written: ReadonlyMap<string, readonly Buffer[]>,
    nodes: TargetServers['nodes'],
  ): Promise<void> {
    const target = { ...this.#target, nodes };
    const bytes = [...written.values()].flat().reduce((sum, { length }) => sum + length, 0);
    const hasRoom = (await fetchMasters(target)).every(
      ({ maxBytes, usedBytes }) =>
        bytes / nodes.length <= FREE_SHARE * ((maxBytes || Infinity) - usedBytes),
    );
    await withMasters(target, async (clients) => {
      let turn = 0;
      for (const source of listSourceDatabases(servers)) {
        const parts = hasRoom ? (written.get(source.name) ?? []) : null;
        for (const [index, part] of parts?.entries() ?? []) {
          const field = `${this.#getId(source)}/${index}`;
          await clients[turn++ % clients.length]?.call('HSET', KEY, field, part);
        }
        await this.#writeHeader(clients, source, parts?.length ?? null);
      }
      for (const client of clients) {
        const fields = await listFields(client);
        const obsolete = fields.filter((field) => this.#superseded.has(field.replace(/\/.*/, '')));
        if (obsolete.length > 0) await client.call('HDEL', KEY, ...obsolete);
      }
    });
  }

  #isRepeated(header: Header, servers: readonly SourceServer[]): boolean {
    const { databases } = this.#target;
    const isSelected = databases === undefined || header.database in databases;
    if (!isSelected || getTargetDatabase(this.#target, header.database) !== header.to) return false;
    return servers.some(
      ({ source, address, runId, replicationIds = [] }) =>
        source === header.source ||
        address === header.address ||
        runId === header.runId ||
        replicationIds.some((id) => id === header.replicationId),
    );
  }

  #getId({ rank }: SourceDatabase): string {
    return `${this.#importId}-${rank}`;
  }

  async #writeHeader(
    clients: readonly ImportClient[],
    from: SourceDatabase,
    partCount: number | null,
  ): Promise<void> {
    const { address, source = address, runId = null, replicationIds } = from.server;
    const header: Header = {
      version: VERSION,
      source,
      address,
      runId,
      replicationId: replicationIds?.[0] ?? null,
      database: from.database,
      to: getTargetDatabase(this.#target, from.database),
      flushStamp: this.#flushStamp,
      partCount,
    };
    const written = clients.flatMap((client) => [
      client.call('HSET', KEY, this.#getId(from), JSON.stringify(header)),
      client.call('PEXPIRE', KEY, `${RETENTION_MS}`),
    ]);
    await Promise.all(written);
  }
}

/** Connects to the masters that have a bookkeeping database. Kvrocks accepts SELECT, but stays in database 0. */
async function withMasters<T>(
  { nodes, access, lease }: TargetServers,
  callback: (clients: readonly ImportClient[]) => Promise<T>,
): Promise<T> {
  // No transaction has these keys, so they need no turn.
  const writer = lease && { clientName: lease.clientName };
  const clients = nodes.map(({ address }) => new ImportClient(address, access, 0, writer));
  const select = async (client: ImportClient): Promise<ImportClient[]> => {
    if (/^kvrocks_version:/m.test(await client.callText('INFO', 'server'))) return [];
    return (await client.tryCall('SELECT', `${BOOKKEEPING_DATABASE}`)).ok ? [client] : [];
  };
  try {
    return await callback((await Promise.all(clients.map(select))).flat());
  } finally {
    for (const client of clients) client.close();
  }
}

/** Returns a text that changes when a master is flushed or replaced. A client's flush spares the records themselves. */
async function stampFlushes(clients: readonly ImportClient[]): Promise<string> {
  const stamps = clients.map(async (client) => {
    const runId = /^run_id:(\w+)/m.exec(await client.callText('INFO', 'server'))?.[1];
    return `${runId}:${await countFlushes(client)}`;
  });
  return (await Promise.all(stamps)).toSorted().join(' ');
}

async function listFields(client: ImportClient): Promise<string[]> {
  return getReplyItems(await client.call('HKEYS', KEY)).flatMap((item) => getReplyText(item) ?? []);
}

/** A replica that was promoted may have missed the update of a header, so one with parts takes precedence. */
async function readHeaders(clients: readonly ImportClient[]): Promise<Map<string, Header>> {
  const headers = new Map<string, Header>();
  for (const client of clients) {
    for (const id of await listFields(client)) {
      if (id.includes('/') || (headers.get(id)?.partCount ?? null) !== null) continue;
      const header = tryParseJson(await client.callText('HGET', KEY, id));
      if (isHeader(header)) headers.set(id, header);
    }
  }
  return headers;
}

function isHeader(value: unknown): value is Header {
  return typeof value === 'object' && value !== null && 'version' in value;
}

/** Returns `null` if the keys were not recorded in a known format, or a part has left with its shard. */
async function readKeys(
  clients: readonly ImportClient[],
  id: string,
  { version, partCount }: Header,
): Promise<FingerprintSet | null> {
  if (version !== VERSION || partCount === null) return null;
  const parts: Buffer[] = [];
  for (let index = 0; index < partCount; index++) {
    const replies = await Promise.all(
      clients.map((one) => one.call('HGET', KEY, `${id}/${index}`)),
    );
    const part = replies.find((reply) => reply.type === 'bulk');
    if (part === undefined) return null;
    parts.push(part.value);
  }
  return new FingerprintSet(parts);
}
