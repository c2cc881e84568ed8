import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { BOOKKEEPING_DATABASE, parseKeyCounts, sumKeyCounts } from '@undermoon/slots/internal';
import { parseMarker, PROBE_MARKER, READ_MARKER } from '../../protocol/commit-marker.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { parseHistory, type ServerContents } from './history.ts';
import type { NodeAssignment } from './replication.ts';
import { countInternalKeys, requestInternal } from './server-queries.ts';
import { requestEvenIfStale } from './stale-reads.ts';

/** Not a transaction, since a server that is above `maxmemory` queues no commands. */
const MARKER_COMMANDS = [['SELECT', `${BOOKKEEPING_DATABASE}`], READ_MARKER, ['SELECT', '0']];

type Assignment = Pick<NodeAssignment, 'leaseMs' | 'durability'>;

interface Sample {
  readonly contents: ServerContents;
  /** The text of INFO, or `null` if that failed. */
  readonly info: string | null;
}

/**
 * Samples the data set of a server: its key count, replication history and commit marker (see commit-marker.ts). The
 * rest of a check reuses the text of INFO that is read here.
 */
export class ContentsReader {
  readonly #client: RedisControlClient;
  /** True once INFO has shown Redis 8 or later on this connection. */
  #isRedis8 = false;
  /** True from when a probe has found no marker until INFO shows that there may be one. */
  #isMarkerAbsent = false;
  /** The number of keys in `BOOKKEEPING_DATABASE` at the last sample. */
  #internalKeyCount = 0;

  constructor(client: RedisControlClient) {
    this.#client = client;
  }

  /** Called for a new connection, which may lead to another process. */
  forget(): void {
    this.#isRedis8 = false;
    this.#isMarkerAbsent = false;
  }

  /** Includes the commit marker if the roles have a lease. Never rejects. */
  async read(assignment: Assignment): Promise<Sample> {
    if (assignment.leaseMs === null) return this.#sample(assignment, false);
    if (assignment.durability !== 'async') return this.#sample(assignment, true);
    if (this.#isMarkerAbsent) {
      const sample = await this.#sample(assignment, false);
      // `#sample` clears the flag if INFO shows a new key that may be a marker.
      if (this.#isMarkerAbsent) return sample;
    }
    // Most `async` servers have no marker, and reading it on every check would distort their hit rate.
    const replies = await requestInternal(this.#client, PROBE_MARKER);
    const [, size] = replies;
    this.#isMarkerAbsent = size.ok && size.value.type === 'null' && replies.every(({ ok }) => ok);
    return this.#sample(assignment, !this.#isMarkerAbsent);
  }

  /** Reads the contents in one round trip. `keyCount` is `null` if any part that matters could not be read. */
  async #sample({ durability }: Assignment, withMarker: boolean): Promise<Sample> {
    const client = this.#client;
    const [[selected, entries, back], [size], infoReply] = await Promise.all([
      withMarker ? requestEvenIfStale(client, MARKER_COMMANDS) : [],
      requestEvenIfStale(client, [['DBSIZE']]),
      // The command statistics reveal writes to the vector sets of Redis 8. Older servers may accept only one section.
      client.request(this.#isRedis8 ? ['INFO', 'default', 'commandstats'] : ['INFO']),
    ]);
    const info = infoReply.ok ? getReplyText(infoReply.value) : null;
    const text = info ?? '';
    this.#isRedis8 ||= Number.parseInt(findInfoField(text, 'redis_version') ?? '', 10) >= 8;
    const databases = parseInfo(text.slice(Math.max(0, text.indexOf('# Keyspace'))));
    const count = countInternalKeys(text);
    // A single key that was there before is the owner mark. Any other key may be a commit marker.
    if (info === null || withMarker || count > Math.min(1, this.#internalKeyCount))
      this.#isMarkerAbsent = false;
    this.#internalKeyCount = count;
    const supportsMarker = selected?.ok === true && entries?.ok === true;
    const hasAof = findInfoField(text, 'aof_enabled') === '1';
    // A marker is absent only if it was read, or if the server has no database for it. One that is denied may exist.
    const lacksDatabase = selected?.ok === false && selected.message.startsWith('ERR DB index');
    // But `async` must work on servers that have never allowed markers.
    const isWaived =
      durability === 'async' && [selected, entries].some((reply) => reply && isRejected(reply));
    const isMarkerKnown = !withMarker || !hasAof || supportsMarker || lacksDatabase || isWaived;
    // A command that is denied for good (`isRejected`) is tolerated. Any other failure makes the sample unknown.
    const isComplete = [back, infoReply].every(
      (reply) => reply === undefined || reply.ok || isRejected(reply),
    );
    // Only DBSIZE fails while the server is loading, and only INFO covers the other databases.
    const otherKeys = sumKeyCounts(databases) - (parseKeyCounts(databases).get(0) ?? 0);
    const isCounted = isComplete && isMarkerKnown && size.ok;
    const contents = {
      ...(lacksDatabase && { lacksDatabase }),
      isLoading: !size.ok && size.message.startsWith('LOADING'),
      keyCount: isCounted ? Number(getReplyText(size.value)) + otherKeys : null,
      history: parseHistory(text),
      hasAof,
      supportsMarker,
      marker: supportsMarker ? parseMarker(entries.value) : null,
    };
    return { contents, info };
  }
}
