import { listMovingPrefixes, type NodeAddress } from '@undermoon/cluster-meta';
import {
  encodeAllKeysPayload,
  type InvalidationPayload,
  encodeInvalidation,
  isAllKeys,
  parseInvalidation,
  encodeRedirectBroken,
  InvalidationBacklog,
} from './invalidation.ts';
import { getServerKind } from '../../routing/backend-kind.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type { TrackingOptions } from '../../session/tracking-options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type {
  DedicatedConnection,
  DedicatedConnectionHolder,
} from '../../backend/dedicated-pool.ts';
import type { ClientTracking } from '../../request/client-tracking.ts';
import type { Client } from '../../request/context.ts';
import { LONGER_WAIT_FACTOR, startBriefWait } from '../../backend/brief-wait.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { toClientKeys, toStoredPrefixes } from './tracked-keys.ts';
import { TrackedServer, type TrackedServerEvents, type TrackingOutcome } from './tracked-server.ts';

/**
 * Client-side caching for one client. The servers track the keys: the client has dedicated connections to each of
 * them, and the proxy forwards their pushes. A lost connection or a slot migration may drop invalidations, so
 * either one invalidates all keys.
 */
export class Tracking implements ClientTracking, TrackedServerEvents {
  /** True once an invalidation has found that the client named by REDIRECT is gone. */
  isRedirectBroken = false;
  /** True from CLIENT CACHING until the end of the command or transaction that it applies to. */
  #isCaching = false;
  /** The server for which `trackAll` is running. */
  #trackedInFull: NodeAddress | null = null;
  readonly #client: Client;
  #options: TrackingOptions;
  /** The last routing table seen. `onTableChange` compares it with the next one to find slots that have moved. */
  #table: RoutingTable;
  /** Like `#table`, for the parts of commands such as MGET that span servers. `null` if commands are not split. */
  #splitTable: RoutingTable | null;
  readonly #servers = new Map<NodeAddress, TrackedServer>();
  /** Invalidations buffered until the current reply is complete. */
  readonly #buffered: InvalidationBacklog;
  /** True between `hold` and `release`, while a push would overtake a reply that the proxy is still assembling. */
  #isBuffering = false;
  /** Invalidations for the redirect target, buffered while an earlier batch is in flight. */
  readonly #redirectBacklog: InvalidationBacklog;
  /** True until every invalidation of the current batch has been handed to the redirect target's event loop. */
  #isRedirectInFlight = false;
  /** True if all keys were invalidated and the client has sent nothing to a server since. */
  #isCacheFlushed = false;
  #isEnded = false;

  constructor(client: Client, options: TrackingOptions) {
    const { outputPauseBytes } = client.context.options;
    this.#client = client;
    this.#options = options;
    this.#table = client.context.table;
    this.#splitTable = client.context.splitBy?.table ?? null;
    this.#buffered = new InvalidationBacklog(outputPauseBytes);
    this.#redirectBacklog = new InvalidationBacklog(outputPauseBytes);
  }

  get options(): TrackingOptions {
    return this.#options;
  }

  get isCaching(): boolean {
    return this.#isCaching;
  }

  set isCaching(isCaching: boolean) {
    this.#isCaching = isCaching;
    const { session } = this.#client;
    // The bit keeps the next command off the fast path, which would not reset the flag.
    if (isCaching) session.slowPath |= SLOW_PATH.CACHING;
    else session.slowPath &= ~SLOW_PATH.CACHING;
  }

  /** Enables tracking on every server. Calls `done` with `on` or the failure, possibly synchronously. */
  start(options: TrackingOptions, done: (outcome: TrackingOutcome) => void): void {
    this.#options = options;
    this.#isCacheFlushed = false;
    this.isRedirectBroken = false;
    const { groups } = this.#client.context;
    let remaining = groups.length;
    let worst: TrackingOutcome = 'on';
    if (remaining === 0) done('on');
    for (const group of groups) {
      this.#startServer(group, (outcome) => {
        // An unreachable server ('lost') is retried later. 'full' (no dedicated connection left) outranks other errors.
        if (outcome !== 'on' && outcome !== 'lost' && worst !== 'full') worst = outcome;
        if (--remaining === 0) done(worst);
      });
    }
  }

  /**
   * Enables tracking on one server. If it is one of several and does not reply in time, `done` gets `lost`, and the
   * start continues in the background like a reconnect.
   */
  #startServer(group: BackendGroup, done: (outcome: TrackingOutcome) => void): void {
    const { clock, groups, options } = this.#client.context;
    const server = this.#getServer(group.address);
    if (groups.length === 1) return server.start(this.#getServerOptions(), done);
    let result: TrackingOutcome = 'lost';
    let isReported = false;
    // The callback runs once: when `end` is called, or at the timeout.
    const end = startBriefWait(clock, group, options.briefWaitMs * LONGER_WAIT_FACTOR, () => {
      isReported = true;
      done(result);
    });
    server.start(this.#getServerOptions(), (outcome) => {
      result = outcome;
      if (isReported) server.onLateStart(outcome);
      end();
    });
  }

  /** Returns the client's tracked connection to a server, after sending CLIENT CACHING on it if that applies. */
  getConnection(group: BackendGroup): BackendConnection {
    this.#isCacheFlushed = false;
    const { session } = this.#client;
    // A READONLY client may use servers that were not known when tracking started.
    const connection = this.#isEnded ? null : this.#getServer(group.address).connection();
    // The connection is only missing while the client is closing.
    if (connection === null) return group.connection(session.protocol, 0, session.binding);
    this.announceCaching(connection);
    return connection;
  }

  /** Repeats the client's CLIENT CACHING ahead of the current command, except within `trackAll` for that server. */
  announceCaching(connection: BackendConnection): void {
    if (!this.#isCaching || connection.options.address === this.#trackedInFull) return;
    sendTextCommand(connection, ['CLIENT', 'CACHING', this.#options.isOptIn ? 'YES' : 'NO']);
  }

  /**
   * Runs `send` with OPTIN or OPTOUT suspended on a Redis Cluster node, so that all the reads it sends are tracked. A
   * redirected command cannot use CLIENT CACHING, because that and ASKING each apply only to the next command.
   */
  trackAll<T>(group: BackendGroup, send: () => T): T {
    const isSelective = this.#options.isOptIn || this.#options.isOptOut;
    const isNeeded = isSelective && getServerKind(this.#table).redirectsPerCommand;
    if (!isNeeded || this.#isEnded || group.address === this.#trackedInFull) return send();
    const server = this.#getServer(group.address);
    this.#trackedInFull = group.address;
    server.switchMode({ isOptIn: false, isOptOut: false });
    const result = send();
    server.switchMode(this.#options);
    this.#trackedInFull = null;
    return result;
  }

  /** Lends the tracked connection to a blocking command or WATCH. Returns `null` if there is none. */
  lend(group: BackendGroup, holder: DedicatedConnectionHolder): DedicatedConnection | null {
    this.getConnection(group);
    return this.#servers.get(group.address)?.lend(holder) ?? null;
  }

  /** Ends the loan. With `isBroken`, the connection is closed. */
  takeBack(holder: DedicatedConnectionHolder, isBroken: boolean): void {
    for (const server of this.#servers.values()) server.takeBack(holder, isBroken);
  }

  setProtocol(protocol: 2 | 3): void {
    for (const server of this.#servers.values()) server.setProtocol(protocol);
  }

  hold(): void {
    this.#isBuffering = true;
  }

  release(): void {
    this.#isBuffering = false;
    for (const payload of this.#buffered.takeAll()) this.#notify(null, payload);
  }

  /**
   * Follows a new routing table, and invalidates all keys if slots have moved, because their new server does not know
   * what the client has read. `isLosing` checks whether any slot of `from` is served elsewhere in `to`.
   */
  onTableChange(isLosing: (from: RoutingTable, to: RoutingTable) => boolean): void {
    const { table, groups, splitBy } = this.#client.context;
    const before = this.#table;
    const splitBefore = this.#splitTable;
    this.#table = table;
    this.#splitTable = splitBy?.table ?? null;
    const current = new Set(groups.map(({ address }) => address));
    // Keep the connections to other proxies that received parts of split commands: they track keys for this client.
    const splitTargets = new Set(splitBy?.groups.map(({ address }) => address));
    for (const [address, server] of this.#servers) {
      if (current.has(address) || splitTargets.has(address)) continue;
      this.#servers.delete(address);
      server.retire();
    }
    for (const address of current) {
      // Start tracking on a new server at once. `Infinity` as the time skips the retry delay.
      if (!this.#servers.has(address)) this.#getServer(address).retry(Infinity);
    }
    const isLosingParts =
      splitBefore !== null && (splitBy === null || isLosing(splitBefore, splitBy.table));
    // A key that does not exist is tracked only on the shard that used to have it.
    const hasNewRules =
      listMovingPrefixes(before.config, table.config.keyPrefixes ?? []).length > 0;
    if (isLosing(before, table) || isLosingParts || hasNewRules) this.onGap(null);
  }

  onTick(): void {
    const nowMs = this.#client.context.clock.monotonicMs();
    for (const server of this.#servers.values()) server.retry(nowMs);
  }

  end(): void {
    this.#isEnded = true;
    this.isCaching = false;
    for (const server of this.#servers.values()) server.end();
    this.#servers.clear();
    this.#client.context.tracking.delete(this);
  }

  onPush(source: BackendConnection, frame: Buffer): void {
    const payload = parseInvalidation(frame);
    // Other pushes, such as tracking-redir-broken, concern the proxy's own connections and are dropped.
    const own =
      payload === null ? null : toClientKeys(this.#client, payload, this.#options.prefixes);
    if (own !== null) this.#notify(source, own);
  }

  /**
   * Invalidates all keys, because the client may have missed an invalidation. If `source` is set, the push follows the
   * earlier replies of that connection.
   */
  onGap(source: BackendConnection | null): void {
    const client = this.#client;
    this.#notify(source, encodeAllKeysPayload(client.session.protocol));
    // Replies still in flight may predate the missed invalidation, so invalidate again after them.
    if (source === null && client.pendingReplies > 0 && !client.isClosed) {
      client.afterReplies(() => this.#notify(null, encodeAllKeysPayload(client.session.protocol)));
    }
  }

  onFailure(reason: string): void {
    if (this.#isEnded) return;
    const { context, peer } = this.#client;
    context.logger.warn({ client: peer, reason }, 'key tracking failed; closing client connection');
    this.#client.destroy();
  }

  #getServerOptions(): TrackingOptions {
    const prefixes = toStoredPrefixes(this.#client, this.#options.prefixes);
    return { ...this.#options, prefixes };
  }

  #getServer(address: NodeAddress): TrackedServer {
    const existing = this.#servers.get(address);
    if (existing !== undefined) return existing;
    const server = new TrackedServer(this.#client, address, this.#getServerOptions(), this);
    this.#servers.set(address, server);
    return server;
  }

  /**
   * Delivers an invalidation to the redirect target or the client. RESP2 without REDIRECT cannot receive any.
   * @param source The connection whose earlier replies the push must follow, or `null` if there is none.
   */
  #notify(source: BackendConnection | null, payload: InvalidationPayload): void {
    const { session } = this.#client;
    if (this.#isEnded) return;
    if (this.#options.redirect !== 0) {
      this.#redirectBacklog.add(payload, session.protocol);
      this.#notifyRedirectTarget();
    } else if (session.protocol === 3) this.#notifyClient(source, payload);
  }

  #notifyClient(source: BackendConnection | null, payload: InvalidationPayload): void {
    const client = this.#client;
    if (this.#isBuffering) {
      this.#buffered.add(payload, 3);
      return;
    }
    if (isAllKeys(payload) && this.#deduplicateFlush()) return;
    const frame = encodeInvalidation(payload, { protocol: 3, isSubscriber: false });
    if (frame === null) return;
    if (source === null) client.push(frame);
    else client.pushBehind(source, frame);
  }

  /**
   * Records an invalidation of all keys. Every server reports a FLUSHALL, but the client expects one push. BCAST is
   * exempt, because the client may cache keys read on other connections.
   * @returns `true` if the push is redundant and must be dropped.
   */
  #deduplicateFlush(): boolean {
    const { pendingReplies: pending, watching } = this.#client;
    if (this.#isCacheFlushed) return true;
    // During WATCH, commands bypass this class, so their reads would not reset the flag.
    this.#isCacheFlushed = pending === 0 && watching === null && !this.#options.isBroadcast;
    return false;
  }

  /**
   * Sends invalidations to the redirect target, one batch at a time. New ones collect in a bounded backlog
   * meanwhile.
   */
  #notifyRedirectTarget(): void {
    if (this.#isRedirectInFlight) return;
    this.#isRedirectInFlight = true;
    const { redirect } = this.#options;
    const tenant = this.#client.session.tenant?.keyPrefix ?? null;
    let remaining = 0;
    const onDelivered = (isFound: boolean): void => {
      if (!isFound) this.#markRedirectBroken(redirect);
      if (--remaining === 0) this.#isRedirectInFlight = false;
      if (!this.#isRedirectInFlight && !this.#redirectBacklog.isEmpty) this.#notifyRedirectTarget();
    };
    const payloads = this.#redirectBacklog.takeAll();
    remaining = payloads.length;
    if (remaining === 0) this.#isRedirectInFlight = false;
    for (const bytes of payloads) {
      // Copy the bytes, because a view would take its whole underlying buffer to the other threads.
      const payload = new Uint8Array(bytes);
      const request = { kind: 'invalidate', client: redirect, tenant, payload } as const;
      this.#client.context.loops.query(request, onDelivered);
    }
  }

  #markRedirectBroken(redirect: number): void {
    if (this.#isEnded || redirect !== this.#options.redirect) return;
    this.isRedirectBroken = true;
    if (this.#client.session.protocol === 3) this.#client.push(encodeRedirectBroken(redirect));
  }
}
