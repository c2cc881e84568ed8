// The servers' part of INFO. Concurrent requests share a refresh, and a server that is late or down is represented by
// its last reply. Nothing is sent while no client runs INFO.
import { Buffer } from 'node:buffer';
import { err, getOrCreate } from '@undermoon/runtime';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { waitBriefly } from '../../backend/brief-wait.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { FRESHNESS } from '../../stats/info.ts';
import type { Fields } from '../../stats/proxy-stats.ts';
import { toClientInfo } from './keyspace-info.ts';
import { InfoMerger } from './server-info.ts';
import { addShardField } from './replication-info.ts';

/** The reply to INFO KEYSPACE if nothing is known about the keys of some server. */
export const KEYS_UNKNOWN: Buffer = errorReply(
  'TRYAGAIN cannot count the keys: a Redis server does not respond',
);

/** Starts the section that is added to INFO only while the current data of some server is unavailable. */
const FRESHNESS_HEADER = `# ${FRESHNESS}\r\n`;
/** Stands in for the INFO of an unavailable server of which no earlier reply is known. */
const MISSING = Buffer.from(
  `${FRESHNESS_HEADER}stale_servers:0\r\nmissing_servers:1\r\nstale_max_sec:0\r\n`,
);

/** How long a reply to a bare INFO may be reused. One that is used in the second half is refreshed. */
const REUSE_MS = 1000;

/** Sends INFO, and passes on its text, or `null` if the server is unavailable. */
type Send = (callback: (info: Buffer | null) => void) => void;

/** What one event loop knows about one server or other proxy. */
class InfoSnapshot {
  /** The last reply to a bare INFO, and the monotonic time at which it was requested. */
  last: { readonly info: Buffer; readonly sentMs: number } | null = null;
  /** The last reply for each argument of INFO. */
  readonly #replies = new Map<string, { readonly info: Buffer; readonly atMs: number }>();
  /** For each argument of an INFO in flight, the callers that wait for the next one. */
  readonly #waiting = new Map<string, ((info: Buffer | null) => void)[]>();

  /** Resolves with a reply that was requested after this call, so that it includes the caller's earlier commands. */
  refresh(section: string, send: Send): Promise<Buffer | null> {
    const start = (callers: readonly ((info: Buffer | null) => void)[]): void => {
      const next: ((info: Buffer | null) => void)[] = [];
      this.#waiting.set(section, next);
      send((info) => {
        for (const resolve of callers) resolve(info);
        // The connection may be in the middle of failing.
        queueMicrotask(() => (next.length > 0 ? start(next) : this.#waiting.delete(section)));
      });
    };
    return new Promise((resolve) => {
      const waiting = this.#waiting.get(section);
      if (waiting === undefined) start([resolve]);
      else waiting.push(resolve);
    });
  }

  /**
   * Keeps a reply that arrived at the monotonic time `atMs`, unless it is another proxy's and itself has stale data.
   */
  store(section: string, info: Buffer, atMs: number): void {
    if (isOutdated(info)) return;
    // The order of the entries is that of their arrival.
    this.#replies.delete(section);
    this.#replies.set(section, { info, atMs });
  }

  /** Returns the last text for an argument of INFO, with a section that gives its age. */
  recall(section: string, nowMs: number): Buffer {
    const sections = new Map<string, { readonly text: string; readonly atMs: number }>();
    for (const { info, atMs } of this.#replies.values()) {
      for (const text of info.toString('latin1').split(/^(?=# )/m)) {
        const [, name] = /^# (\w+)/.exec(text) ?? [];
        if (name !== undefined) sections.set(name.toUpperCase(), { text, atMs });
      }
    }
    const isSeveral = section === 'DEFAULT' || section === 'ALL';
    // Both DEFAULT and ALL include Keyspace, so its age stands for that of the whole text.
    const main = sections.get(isSeveral ? 'KEYSPACE' : section);
    if (main === undefined) return MISSING;
    const texts = (isSeveral ? [...sections.values()] : [main]).map(({ text }) => text);
    const seconds = Math.ceil((nowMs - main.atMs) / 1000);
    const age = `stale_servers:1\r\nmissing_servers:0\r\nstale_max_sec:${seconds}\r\n`;
    return Buffer.from([...texts, FRESHNESS_HEADER + age].join('\r\n'), 'latin1');
  }
}

const SNAPSHOTS = new WeakMap<BackendGroup, InfoSnapshot>();
/** For each port, by the argument of INFO. */
const MERGERS = new WeakMap<ProxyContext, Map<string, InfoMerger>>();

/**
 * Resolves with the merged INFO fields of a port's servers. Never rejects.
 * @param section The argument of INFO, in upper case.
 * @param notBeforeMs A recent reply to a bare INFO is reused if it was requested after this monotonic time. A port that
 * needs no other proxy always asks its servers.
 */
export async function fetchServerFields(
  context: ProxyContext,
  section: string,
  waitMs: number,
  notBeforeMs: number = Infinity,
): Promise<Fields> {
  const { clock, servers } = context;
  const nowMs = clock.monotonicMs();
  const mayReuse = servers.some(({ isProxy }) => isProxy);
  const infos = await Promise.all(
    servers.map(async (group, target) => {
      const snapshot = getOrCreate(SNAPSHOTS, group, () => new InfoSnapshot());
      const last = mayReuse ? snapshot.last : null;
      const ageMs = last !== null && last.sentMs >= notBeforeMs ? nowMs - last.sentMs : Infinity;
      if (last !== null && ageMs < REUSE_MS / 2) return last.info;
      const reply = snapshot.refresh(section, createSender(context, target, snapshot, section));
      // `null` if the server is unavailable, or has left a request unanswered for `waitMs`.
      const fresh = waitBriefly(clock, snapshot, waitMs, reply);
      if (last !== null && ageMs < REUSE_MS) return last.info;
      return (await fresh) ?? snapshot.recall(section, clock.monotonicMs());
    }),
  );
  const mergers = getOrCreate(MERGERS, context, () => new Map<string, InfoMerger>());
  return getOrCreate(mergers, section, () => new InfoMerger()).merge(infos);
}

/** Checks whether a proxy's reply to INFO lacks the current data of some server. */
export function isOutdated(reply: Buffer): boolean {
  return reply.includes(FRESHNESS_HEADER) || reply.equals(KEYS_UNKNOWN);
}

/** Uses the control connection, where an INFO that is no longer awaited does not delay the commands of clients. */
function createSender(
  context: ProxyContext,
  target: number,
  snapshot: InfoSnapshot,
  section: string,
): Send {
  const { clock, dedicated, options, servers, table } = context;
  const group = servers[target];
  return (callback) => {
    // A connection to a server that has left the routing table would never be closed.
    if (group === undefined || !context.servers.includes(group)) return callback(null);
    const args = section === 'DEFAULT' ? ['INFO'] : ['INFO', section];
    const sentMs = clock.monotonicMs();
    sendTextCommand(dedicated.control(group.address), args, (text) => {
      if (text === null) return callback(null);
      // A server that does not allow INFO has no fields.
      if (text.startsWith('-'))
        return callback(isRejected(err('ERROR_REPLY', text.slice(1))) ? Buffer.alloc(0) : null);
      // Add a master's slots and replication offsets, and use the clients' database numbers. Proxies have done both.
      const full = group.isProxy ? text : addShardField(context.owners, group.address, text);
      const info = toClientInfo({ options, table }, target, Buffer.from(full, 'latin1'));
      snapshot.store(section, info, clock.monotonicMs());
      if (section === 'DEFAULT') snapshot.last = { info, sentMs };
      callback(info);
    });
  };
}
