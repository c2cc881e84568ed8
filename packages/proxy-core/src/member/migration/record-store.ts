// The record is a key on a Redis server that says which migrating slots the server is receiving, has taken or has
// handed over. The witness key is a canary among the transferred keys: if it is gone, the server was flushed.
import { type NodeAddress, RECORD_KEY } from '@undermoon/cluster-meta';
import { formatRecord, parseRecord, type MigrationRecord } from '@undermoon/migration/internal';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlFailure, RedisControlClient } from '@undermoon/resp/node';
import { ok, type Clock, type Outcome, err } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { buildMarkerCommand } from '../../protocol/commit-marker.ts';
import { type ObservedRole, parseRoleReply } from '../replication/replication.ts';
import { readServerRun } from '../replication/server-queries.ts';
import type { Connectors } from '../../sockets/connector.ts';

/**
 * A full cache can evict the record and the witness key like any other key. The proxy's cached record then applies,
 * and a count of FLUSHALL and FLUSHDB calls replaces the witness check.
 */
const FUNCTIONS = `
  local function evicts()
    return string.find(redis.call('INFO', 'memory'), 'maxmemory_policy:allkeys')
      and string.find(redis.call('INFO', 'stats'), 'evicted_keys:[1-9]')
  end
  local function flushes()
    local count = 0
    for calls in string.gmatch(redis.call('INFO', 'commandstats'), 'cmdstat_flush%a+:calls=(%d+)') do
      count = count + calls
    end
    return count
  end`;
const EVICTS = `${FUNCTIONS} return evicts() and 1 or 0`;
/**
 * Compare-and-set of the record, so that a delayed command from an earlier proxy cannot interfere. Returns 1 if it has
 * written. It starts with DEL, because Redis then lets it keep writing even when out of memory.
 *
 * - KEYS: the record, and optionally the witness key, whose absence reveals a flush (see `findWitnessKey`).
 * - ARGV: the expected record, the new record, and the flush count when the witness was written. Any further arguments
 *   are the command that advances the commit marker, which thereby covers the transferred keys.
 */
const REPLACE = `${FUNCTIONS}
  if (redis.call('GET', KEYS[1]) or evicts() and ARGV[1] or '') ~= ARGV[1] then return 0 end
  if KEYS[2] then
    redis.call('SELECT', '0')
    local isIntact = redis.call('DEL', KEYS[2]) == 1 or evicts() and flushes() == tonumber(ARGV[3])
    if not isIntact then return 0 end
    redis.call('SELECT', '${BOOKKEEPING_DATABASE}')
  end
  redis.call('DEL', KEYS[1])
  redis.call('SET', KEYS[1], ARGV[2])
  if ARGV[4] then redis.pcall(unpack(ARGV, 4)) end
  return 1`;
const WRITE_WITNESS = `${FUNCTIONS} redis.call('SELECT', '0') redis.call('SET', KEYS[1], '') return flushes()`;

/** Connection settings for Redis servers and other proxies. */
export interface ServerAccess extends Connectors {
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
}

export type RecordErrorCode =
  | ControlFailure
  /** The server cannot be used yet. */
  | 'UNREACHABLE'
  /** The record was modified concurrently. */
  | 'CHANGED';

/** Reads and writes the migration record of one Redis server. See `MigrationRecord`. */
export class RecordStore {
  readonly #client: RedisControlClient;
  readonly #getRunId: () => string | null | undefined;
  /**
   * Returns the command that advances the commit marker, or no arguments if the server has none. The marker is a key by
   * which a restarted master is compared with its replicas. See protocol/commit-marker.ts.
   */
  readonly #getMarker: () => readonly string[];
  /** The run ID of the connected server, or empty if no connection is ready. */
  #run = '';
  /** The server's run ID and the client ID of the last connection that was ready. */
  #connection: { readonly run: string; readonly id: string } | null = null;
  /** The record as last seen on the current connection, or `null` if it has not been read. */
  #cached: string | null = null;
  /** For each witness key written on the current connection, the server's flush count at that time. */
  readonly #flushCounts = new Map<string, string>();
  /** Serializes changes, because each builds on the previous one. */
  #tail: Promise<unknown> = Promise.resolve();

  /**
   * `getRunId` returns the run ID of the process whose record is trusted, or `undefined` if any is. See
   * `ServerRuns`. `getMarkerVersion` returns the version for commit markers, or `null` if the server gets none.
   */
  constructor(
    address: NodeAddress,
    access: ServerAccess,
    getRunId: () => string | null | undefined,
    getMarkerVersion: () => number | null = () => null,
  ) {
    this.#getRunId = getRunId;
    this.#getMarker = () => {
      const version = getMarkerVersion();
      return version === null ? [] : buildMarkerCommand(address, version);
    };
    const onDown = (): void => {
      this.#run = '';
      this.#cached = null;
      this.#flushCounts.clear();
    };
    this.#client = access.servers.createClient({ ...access, address, onDown, isOwnServer: true });
  }

  /** Checks whether the server may have a record; most have none. Resolves to `null` if the check fails. */
  async mayExist(): Promise<boolean | null> {
    if (this.#cached !== null && this.#cached !== '') return true;
    const reply = await this.#client.call(['INFO', 'keyspace']);
    if (!reply.ok) return null;
    if (!(getReplyText(reply.value) ?? '').includes(`db${BOOKKEEPING_DATABASE}:`)) return false;
    // That database usually has only other keys of the proxy. Unlike GET, MEMORY USAGE counts no keyspace miss.
    const [selected, size] = await Promise.all([
      // The connection must stay in this database, where the record is read and written.
      this.#client.request(['SELECT', `${BOOKKEEPING_DATABASE}`]),
      this.#client.request(['MEMORY', 'USAGE', RECORD_KEY]),
    ]);
    return !(selected.ok && size.ok && size.value.type === 'null');
  }

  read(): Promise<Outcome<MigrationRecord, RecordErrorCode>> {
    return this.change((record) => record);
  }

  /**
   * Updates the record. `edit` receives the record and the server's run ID, and returns the new record, or `null`
   * to write nothing. If `witness` is given, the write requires that key to exist and deletes it.
   */
  change(
    edit: (record: MigrationRecord, run: string) => MigrationRecord | null,
    witness: string | null = null,
  ): Promise<Outcome<MigrationRecord, RecordErrorCode>> {
    const changed = this.#tail.then(() => this.#change(edit, witness));
    this.#tail = changed;
    return changed;
  }

  /**
   * Writes a witness key in the clients' database, where a flush deletes it too. Fails if the server is out of
   * memory.
   */
  async writeWitness(witness: string): Promise<Outcome<null, RecordErrorCode>> {
    const reply = await this.#client.request(['EVAL', WRITE_WITNESS, '1', witness]);
    if (!reply.ok) return reply;
    this.#flushCounts.set(witness, getReplyText(reply.value) ?? '');
    return ok(null);
  }

  /** Reads the server's memory usage in bytes. `max` is `Infinity` if there is no limit. */
  async memory(): Promise<
    Outcome<{ readonly used: number; readonly max: number }, RecordErrorCode>
  > {
    const reply = await this.#client.call(['INFO', 'memory']);
    if (!reply.ok) return reply;
    const info = parseInfo(getReplyText(reply.value) ?? '');
    return ok({
      used: Number(info.get('used_memory') ?? 0),
      max: Number(info.get('maxmemory') ?? 0) || Infinity,
    });
  }

  /** Reads the server's role and the offsets of its replicas. */
  async role(): Promise<ObservedRole> {
    const reply = await this.#client.request(['ROLE']);
    return reply.ok ? parseRoleReply(reply.value) : { kind: 'unreachable', reason: reply.message };
  }

  /**
   * Makes the replicas acknowledge the last change of the record now instead of within a second. The result is
   * only visible in `role`. The timeout is minimal because WAIT blocks the connection, which other handovers share.
   */
  async requestReplicaAcks(count: number): Promise<void> {
    await this.#client.request(['WAIT', `${count}`, '1']);
  }

  close(): void {
    this.#client.destroy();
  }

  async #change(
    edit: (record: MigrationRecord, run: string) => MigrationRecord | null,
    witness: string | null,
  ): Promise<Outcome<MigrationRecord, RecordErrorCode>> {
    const opened = await this.#open();
    if (!opened.ok) return opened;
    // Clients are blocked during a handover, so save a round trip by trying the cached record first. It is usually
    // current.
    if (witness !== null && this.#cached !== null) {
      const optimistic = await this.#replace(this.#cached, edit, witness);
      if (!optimistic.ok && optimistic.code !== 'CHANGED') return optimistic;
      if (optimistic.ok && optimistic.value.isWritten) return ok(optimistic.value.record);
    }
    const reply = await this.#client.request(['GET', RECORD_KEY]);
    if (!reply.ok) return reply;
    const text = getReplyText(reply.value) ?? (await this.#evictedText());
    if (text === null) return err('UNREACHABLE', 'cannot determine whether the server evicts keys');
    this.#cached = text;
    const replaced = await this.#replace(text, edit, witness);
    return replaced.ok ? ok(replaced.value.record) : replaced;
  }

  /**
   * Returns the cached record if the server may have evicted it, an empty string if not, or `null` if the check
   * fails.
   */
  async #evictedText(): Promise<string | null> {
    const cached = this.#cached ?? '';
    if (cached === '') return '';
    const evicts = await this.#client.request(['EVAL', EVICTS, '0']);
    if (!evicts.ok) return null;
    return getReplyText(evicts.value) === '1' ? cached : '';
  }

  /** Writes the result of `edit`, provided that the stored record still equals `text`. */
  async #replace(
    text: string,
    edit: (record: MigrationRecord, run: string) => MigrationRecord | null,
    witness: string | null,
  ): Promise<
    Outcome<{ readonly record: MigrationRecord; readonly isWritten: boolean }, RecordErrorCode>
  > {
    const record = parseRecord(text);
    if (record === null) return err('ERROR_REPLY', `${RECORD_KEY} is not a valid migration record`);
    const run = this.#getRunId();
    // The connected process is not the trusted one, or none is trusted (`null`), so its record may be outdated.
    if (run !== undefined && run !== this.#run) {
      return err('UNREACHABLE', 'the server has not yet been checked for data loss');
    }
    const next = edit(record, this.#run);
    if (next === null || next === record) return ok({ record, isWritten: false });
    const keys = witness === null ? ['1', RECORD_KEY] : ['2', RECORD_KEY, witness];
    const nextText = formatRecord(next);
    const flushes = this.#flushCounts.get(witness ?? '') ?? '';
    const args = [text, nextText, flushes, ...this.#getMarker()];
    const written = await this.#client.request(['EVAL', REPLACE, ...keys, ...args]);
    if (!written.ok) return written;
    if (getReplyText(written.value) !== '1')
      return err('CHANGED', 'the migration record was modified concurrently');
    this.#cached = nextText;
    if (witness !== null) this.#flushCounts.delete(witness);
    return ok({ record: next, isWritten: true });
  }

  /** Makes the connection ready, unless it is: selects the record's database, and identifies the server process. */
  async #open(): Promise<Outcome<null, RecordErrorCode>> {
    if (this.#run !== '') return ok(null);
    const opened = await this.#client.connect();
    if (!opened.ok) return opened;
    const selected = await this.#client.request(['SELECT', `${BOOKKEEPING_DATABASE}`]);
    if (!selected.ok) {
      const advice = selected.message.startsWith('ERR DB index') ? '. Set "databases 17"' : '';
      return err(
        selected.code,
        `cannot select database ${BOOKKEEPING_DATABASE}, which slot migration needs: ${selected.message}${advice}`,
      );
    }
    const run = await readServerRun(this.#client);
    if (run === 'busy') return err('UNREACHABLE', 'cannot read the run ID of the server');
    if (run === null) {
      return err(
        'UNREACHABLE',
        'the server reports no run_id in INFO, so it does not support slot migration',
      );
    }
    const ended = await this.#endPrevious(run.id);
    if (!ended.ok) return ended;
    this.#run = run.id;
    return ok(null);
  }

  /**
   * Kills the previous connection. A change may still be in flight on it, and would pass the compare-and-set if the
   * record was evicted.
   */
  async #endPrevious(run: string): Promise<Outcome<null, RecordErrorCode>> {
    const previous = this.#connection;
    // After a restart, the old connection is gone, and its ID may belong to another client.
    if (previous?.run === run) {
      const killed = await this.#client.request(['CLIENT', 'KILL', 'ID', previous.id]);
      if (!killed.ok) return killed;
    }
    const id = await this.#client.request(['CLIENT', 'ID']);
    if (!id.ok) return id;
    this.#connection = { run, id: getReplyText(id.value) ?? '' };
    return ok(null);
  }
}
