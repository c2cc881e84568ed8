import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  allKeys,
  type InvalidationPayload,
  invalidationFor,
  isAllKeys,
  payloadOf,
  redirectBroken,
  InvalidationBacklog,
} from './invalidation.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type { TrackingOptions } from '../../session/tracking-options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { Reservation, ReservationHolder } from '../../backend/dedicated-pool.ts';
import type { ClientTracking } from '../../request/client-tracking.ts';
import type { Client } from '../../request/proxy-context.ts';
import { askOver } from '../../backend/reply-text.ts';
import { TrackedServer, type TrackedServerEvents, type TrackingOutcome } from './tracked-server.ts';

/**
 * Key tracking for one client. The servers do the work: the client has connections of its own to each, with its
 * options, and the proxy passes on what they push. After a lost connection, or when slots have moved, the client may
 * have missed something, so it is told to forget all keys.
 */
export class Tracking implements ClientTracking, TrackedServerEvents {
  isRedirectBroken = false;
  #isCaching = false;
  readonly #client: Client;
  #options: TrackingOptions;
  #table: RoutingTable;
  /** The routing table for commands that are split; null: none are. */
  #splitTable: RoutingTable | null;
  readonly #servers = new Map<NodeAddress, TrackedServer>();
  /** Invalidations that wait until the present reply is complete. */
  readonly #held: InvalidationBacklog;
  #isHolding = false;
  /** Invalidations for another client, which wait until earlier ones have been sent. */
  readonly #forOther: InvalidationBacklog;
  #isAsking = false;
  /** Whether the client was told to forget all keys, and has asked no server for anything since. */
  #hasForgotten = false;
  #isEnded = false;

  constructor(client: Client, options: TrackingOptions) {
    const { outputPauseBytes } = client.context.options;
    this.#client = client;
    this.#options = options;
    this.#table = client.context.table;
    this.#splitTable = client.context.splitBy?.table ?? null;
    this.#held = new InvalidationBacklog(outputPauseBytes);
    this.#forOther = new InvalidationBacklog(outputPauseBytes);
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
    if (isCaching) session.slowPath |= SLOW_PATH.CACHING;
    else session.slowPath &= ~SLOW_PATH.CACHING;
  }

  /** Makes every server track with these options. `done` gets 'on', or what went wrong, perhaps before this returns. */
  start(options: TrackingOptions, done: (outcome: TrackingOutcome) => void): void {
    this.#options = options;
    this.#hasForgotten = false;
    this.isRedirectBroken = false;
    const { groups } = this.#client.context;
    let left = groups.length;
    let worst: TrackingOutcome = 'on';
    if (left === 0) done('on');
    for (const { address } of groups) {
      this.#serverAt(address).start(options, (outcome) => {
        // A server that cannot be reached now is tried again later.
        if (outcome !== 'lost' && worst !== 'full') worst = outcome === 'on' ? worst : outcome;
        if (--left === 0) done(worst);
      });
    }
  }

  connectionOf(group: BackendGroup): BackendConnection {
    this.#hasForgotten = false;
    const { session } = this.#client;
    // A client in READONLY mode may use servers that were not there when tracking began.
    const connection = this.#isEnded ? null : this.#serverAt(group.address).connection();
    // There is no connection only if the client is being closed.
    if (connection === null) return group.connection(session.protocol, 0);
    this.announceCaching(connection);
    return connection;
  }

  announceCaching(connection: BackendConnection): void {
    if (!this.#isCaching) return;
    askOver(connection, ['CLIENT', 'CACHING', this.#options.isOptIn ? 'YES' : 'NO']);
  }

  lend(group: BackendGroup, holder: ReservationHolder): Reservation | null {
    this.connectionOf(group);
    return this.#servers.get(group.address)?.lend(holder) ?? null;
  }

  takeBack(holder: ReservationHolder, isBroken: boolean): void {
    for (const server of this.#servers.values()) server.takeBack(holder, isBroken);
  }

  speak(protocol: 2 | 3): void {
    for (const server of this.#servers.values()) server.speak(protocol);
  }

  hold(): void {
    this.#isHolding = true;
  }

  release(): void {
    this.#isHolding = false;
    for (const payload of this.#held.takeAll()) this.#tell(null, payload);
  }

  onTableChange(isLosing: (from: RoutingTable, to: RoutingTable) => boolean): void {
    const { table, groups, splitBy } = this.#client.context;
    const before = this.#table;
    const splitBefore = this.#splitTable;
    this.#table = table;
    this.#splitTable = splitBy?.table ?? null;
    const wanted = new Set(groups.map(({ address }) => address));
    // Other proxies have read keys for this client if parts of its commands went there.
    const parted = new Set(splitBy?.groups.map(({ address }) => address));
    for (const [address, server] of this.#servers) {
      if (wanted.has(address) || parted.has(address)) continue;
      this.#servers.delete(address);
      server.retire();
    }
    for (const address of wanted) {
      if (!this.#servers.has(address)) this.#serverAt(address).retry(Infinity);
    }
    const isLosingParts =
      splitBefore !== null && (splitBy === null || isLosing(splitBefore, splitBy.table));
    if (isLosing(before, table) || isLosingParts) this.onGap(null);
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
    const payload = payloadOf(frame);
    // A note about the redirection is about the proxy's own connections, so it is not for the client.
    if (payload !== null) this.#tell(source, payload);
  }

  onGap(source: BackendConnection | null): void {
    const client = this.#client;
    this.#tell(source, allKeys(client.session.protocol));
    // Replies that are on their way may be older than what was missed, so the client has to be told after them.
    if (source === null && client.owed > 0 && !client.isClosed) {
      client.whenQuiet(() => this.#tell(null, allKeys(client.session.protocol)));
    }
  }

  onFailure(reason: string): void {
    if (this.#isEnded) return;
    const { context, peer } = this.#client;
    context.logger.warn({ client: peer, reason }, 'client closed: its keys cannot be tracked');
    this.#client.destroy();
  }

  #serverAt(address: NodeAddress): TrackedServer {
    const known = this.#servers.get(address);
    if (known !== undefined) return known;
    const server = new TrackedServer(this.#client, address, this.#options, this);
    this.#servers.set(address, server);
    return server;
  }

  #tell(source: BackendConnection | null, payload: InvalidationPayload): void {
    const { session } = this.#client;
    if (this.#isEnded) return;
    if (this.#options.redirect !== 0) {
      this.#forOther.add(payload, session.protocol);
      this.#tellOther();
    } else if (session.protocol === 3) this.#tellClient(source, payload);
  }

  #tellClient(source: BackendConnection | null, payload: InvalidationPayload): void {
    const client = this.#client;
    if (this.#isHolding) {
      this.#held.add(payload, 3);
      return;
    }
    if (isAllKeys(payload) && this.#isToldAgain()) return;
    const frame = invalidationFor(payload, { protocol: 3, isSubscriber: false });
    if (frame === null) return;
    if (source === null) client.push(frame);
    else client.pushBehind(source, frame);
  }

  /**
   * Whether the client knows already that it has to forget all keys: each server tells of FLUSHALL, and Redis does so
   * once. With BCAST it may keep what others have read.
   */
  #isToldAgain(): boolean {
    const { owed, watching } = this.#client;
    if (this.#hasForgotten) return true;
    // While keys are watched, commands go to their server without this class.
    this.#hasForgotten = owed === 0 && watching === null && !this.#options.isBroadcast;
    return false;
  }

  /** Sends one piece of news at a time. Everything that comes meanwhile waits here, within a limit. */
  #tellOther(): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const { redirect } = this.#options;
    let left = 0;
    const note = (count: number): void => {
      if (count === 0) this.#noteBroken(redirect);
      if (--left === 0) this.#isAsking = false;
      if (!this.#isAsking && !this.#forOther.isEmpty) this.#tellOther();
    };
    const payloads = this.#forOther.takeAll();
    left = payloads.length;
    if (left === 0) this.#isAsking = false;
    for (const bytes of payloads) {
      const payload = new Uint8Array(bytes);
      const question = { kind: 'invalidate', client: redirect, payload } as const;
      this.#client.context.loops.ask(question, ({ count }) => note(count));
    }
  }

  #noteBroken(redirect: number): void {
    if (this.#isEnded || redirect !== this.#options.redirect) return;
    this.isRedirectBroken = true;
    if (this.#client.session.protocol === 3) this.#client.push(redirectBroken(redirect));
  }
}
