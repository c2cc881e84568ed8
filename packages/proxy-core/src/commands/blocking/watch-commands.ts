// WATCH. It reserves a backend connection for the client, on which EXEC later runs. That backend can be a Redis server,
// another proxy (a peer) or a node of an upstream Redis Cluster.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { groupBy, requireDefined } from '@undermoon/runtime';
import { copyArgs } from '@undermoon/commands';
import { isRedirectionTo, parseRedirection } from '../../routing/read-redirection.ts';
import {
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  REPLY_CROSS_SHARD_TRANSACTION,
} from '../../protocol/replies.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import {
  closeConnection,
  returnConnection,
  reserveConnection,
} from '../../forwarding/dedicated-connections.ts';
import {
  type DedicatedConnection,
  type DedicatedConnectionHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import type { Span, Watching } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { sendAsking, sendTextCommand } from '../../backend/reply-text.ts';
import { forwardOver } from '../../forwarding/forward-over.ts';
import { getShards } from '../../routing/slot-shards.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { areTogether, isSharded } from '../../forwarding/shard-slots.ts';
import { acceptsAnyShards } from '../../forwarding/find-path.ts';
import { parkForSlots } from '../../forwarding/park-for-table.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { getServerKind } from '../../routing/backend-kind.ts';

const WATCH_IN_MULTI = errorReply('ERR WATCH inside MULTI is not allowed');

/** Runs WATCH for keys in `slots`. The session keeps a dedicated connection until EXEC, DISCARD, UNWATCH or RESET. */
export function watch(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  slots: ReadonlySet<number>,
): void {
  if (client.session.transaction !== null) {
    client.reply(WATCH_IN_MULTI);
    return;
  }
  const keys = copyArgs(scanner, bytes).slice(1);
  // The client's earlier writes used a different connection. Wait for them, or they could abort its own EXEC.
  client.afterReplies(() => start(client, keys, slots));
}

/** Handles `UMCTL WATCHED`, with which another proxy asks whether its watch may still be intact. */
export function handlePeerWatched(client: Client): void {
  const reserved = client.reserveReply();
  void Promise.resolve(client.watching?.peek()).then((mayBeUnchanged) =>
    reserved.fill(Buffer.from(mayBeUnchanged === false ? ':0\r\n' : ':1\r\n')),
  );
}

/**
 * Returns the session to the shared connections. No replies may be pending.
 * @param isClean True if EXEC has already cleared the watch on the server, so that no UNWATCH is needed.
 */
export function endWatch(client: Client, isClean: boolean): void {
  const { watching, session } = client;
  if (watching === null) return;
  client.watching = null;
  session.slowPath &= ~SLOW_PATH.WATCH;
  watching.end(isClean);
}

/** Begins a watch, or adds keys to the existing one. Without the commit protocol, all must be on one server. */
function start(client: Client, keys: readonly Buffer[], slots: ReadonlySet<number>): void {
  const { context } = client;
  // While one of the slots is being handed over to another server, the client is parked (suspended).
  if (parkForSlots(client, slots)) {
    client.whenUnparked(() => start(client, keys, slots));
    return;
  }
  if (isSharded(client) && acceptsAnyShards(client) && startAcross(client, keys, slots)) return;
  const [slot = 0] = slots;
  // The routing table may have changed while earlier replies were pending, so the slots are checked again. On a Redis
  // Cluster, the new keys must also share their slot with those that are already watched.
  const isSingleSlot =
    getServerKind(context.table).isSingleSlot && client.watching?.isBroken === false;
  const checkedSlots = isSingleSlot ? [...slots, ...(client.watching?.slots ?? [])] : slots;
  // `areTogether`: one backend can use all the slots in a transaction. `false`: the slot need not be on a master.
  const error = areTogether(context, checkedSlots)
    ? checkSlotServed(context, slot, false)
    : REPLY_CROSS_SHARD_TRANSACTION;
  const group = context.groups[context.table.slots[slot] ?? 0];
  if (error !== null || group === undefined) {
    client.reply(error ?? REPLY_SLOT_DOWN);
    return;
  }
  const existing = client.watching;
  // EXEC fails anyway after a broken watch, so further keys need not be watched.
  if (existing?.isBroken === true) client.reply(REPLY_OK);
  else if (existing instanceof Watch && (existing.address === group.address || existing.isAsking))
    existing.add(keys, slots);
  else if (existing !== null) {
    client.reply(context.isStandalone ? REPLY_CROSS_SHARD_TRANSACTION : REPLY_CROSSSLOT);
  } else {
    const watching = openWatch(client, group);
    if (watching === null) client.reply(REPLY_NO_CONNECTION);
    else watching.add(keys, slots);
  }
}

/** Returns the client's new watch, or `null` if no connection is left. */
function openWatch(client: Client, group: BackendGroup): Watch | null {
  const { session } = client;
  const watching = new Watch(client, null);
  if (!watching.open(group)) return null;
  client.watching = watching;
  // Keep the session off the fast path, and never ask it to reconnect elsewhere, which would lose the watch.
  session.slowPath |= SLOW_PATH.WATCH;
  session.maintenance.isStateful = true;
  return watching;
}

/** Watches keys with one connection per shard. Returns `false` if they share a shard with all that are watched. */
function startAcross(client: Client, keys: readonly Buffer[], slots: ReadonlySet<number>): boolean {
  const { context, watching } = client;
  const { groups, table } = context;
  const shards = getShards(table);
  const [first = 0, ...others] = [...(watching?.slots ?? []), ...slots];
  // Slots without an owner have no shard in common.
  if (shards[first] !== -1 && others.every((slot) => shards[slot] === shards[first])) return false;
  if (watching?.isBroken === true) {
    client.reply(REPLY_OK);
    return true;
  }
  const error = [...slots]
    .map((slot) => checkSlotServed(context, slot, false))
    .find((each) => each !== null);
  const own = error
    ? null
    : watching instanceof Watch
      ? watching
      : openWatch(client, requireDefined(groups[requireDefined(table.slots[first])]));
  if (own === null) client.reply(error ?? REPLY_NO_CONNECTION);
  else replyAsync(client, own.addAcross(keys, shards));
  return true;
}

/**
 * A client's WATCH, which needs a dedicated connection because Redis keeps watched keys per connection. Whenever a
 * change could go undetected, the watch becomes broken, and EXEC returns null as if a key had changed.
 */
class Watch implements Watching, DedicatedConnectionHolder {
  readonly isBlocking = false;
  readonly #client: Client;
  readonly slots = new Set<number>();
  /** True once the watch has followed ASK to a Redis Cluster node that is importing the slot. */
  isAsking = false;
  /** The connection that watches the keys. `null` before `begin`, and after `end` or `cancel`. */
  #reservation: DedicatedConnection | null = null;
  /** True once the server may miss a change, for example because a slot has moved. It is never reset. */
  #isOutdated = false;

  /** The watches on other shards, which only the client's first one has. */
  readonly #others: Watch[] = [];
  readonly keys: string[];
  /** False for one of `#others`. Only the first can share a tracking client's connection, or carry its commands. */
  readonly #isFirst: boolean;
  /** True once `check` has ended the watch on the server. */
  #isChecked = false;

  constructor(client: Client, first: Watch | null) {
    this.#client = client;
    this.#isFirst = first === null;
    this.keys = first?.keys ?? [];
  }

  get address(): NodeAddress {
    return this.#reserved.address;
  }

  /** The watching connection, switched to the session's current binding. */
  get connection(): BackendConnection {
    const { context, session } = this.#client;
    return context.dedicated.bind(this.#reserved, session.binding);
  }

  get #reserved(): DedicatedConnection {
    if (this.#reservation === null) throw new Error('WATCH has no dedicated connection');
    return this.#reservation;
  }

  /** True if a change to a watched key may have gone undetected, in which case EXEC must fail. */
  get isBroken(): boolean {
    if (this.#others.some(({ isBroken }) => isBroken)) return true;
    return this.#isOutdated || this.#reservation === null || this.#reservation.isLost;
  }

  /** Reserves the connection. Returns `false` if none is left. */
  open(group: BackendGroup): boolean {
    const { context, session } = this.#client;
    this.#reservation = this.#isFirst
      ? reserveConnection(this.#client, group, this)
      : context.dedicated.acquire(group.address, session.protocol, session.database, this);
    return this.#reservation !== null;
  }

  listSlots(): number[] {
    return [this, ...this.#others].flatMap(({ slots }) => [...slots]);
  }

  /** Watches each key on its shard, and resolves with the client's reply. After a failure, EXEC fails. */
  async addAcross(keys: readonly Buffer[], shards: Int16Array): Promise<Buffer> {
    const { groups, table, placement } = this.#client.context;
    const sent: Promise<unknown>[] = [];
    let reply = REPLY_OK;
    const located = keys.map((key) => ({ key, slot: placement.getKeySlot(key) }));
    for (const [shard, members] of groupBy(located, ({ slot }) => shards[slot])) {
      const [{ slot }] = members;
      const own = members.map(({ key }) => key);
      let each = [this, ...this.#others].find(
        ({ slots: [other = slot] }) => shards[other] === shard,
      );
      if (each === undefined) this.#others.push((each = new Watch(this.#client, this)));
      for (const member of members) each.slots.add(member.slot);
      for (const key of own) this.keys.push(key.toString('latin1'));
      if (
        each.#reservation === null &&
        !each.open(requireDefined(groups[requireDefined(table.slots[slot])]))
      )
        reply = REPLY_NO_CONNECTION;
      else
        sent.push(
          each.#send(['WATCH', ...own]).then((text) => (this.#isOutdated ||= text !== '+OK')),
        );
    }
    await Promise.all(sent);
    return reply;
  }

  async check(): Promise<boolean> {
    if (this.isBroken) return false;
    const all = [this, ...this.#others];
    // An empty transaction replies with null if a watched key has changed.
    const replies = await Promise.all(
      all.flatMap((each) => [each.#send(['MULTI']), each.#send(['EXEC'])]),
    );
    for (const [i, each] of all.entries()) each.#isChecked = /^[*_]/.test(replies[2 * i + 1] ?? '');
    return !this.isBroken && replies.every((text, i) => i % 2 === 0 || text === '*0');
  }

  async peek(): Promise<boolean> {
    if (this.isBroken) return false;
    const replies = await Promise.all(
      [this, ...this.#others].map((each) =>
        each.#send(
          each.connection.options.kind.isProxy ? ['UMCTL', 'WATCHED'] : ['CLIENT', 'INFO'],
        ),
      ),
    );
    return !replies.some((text) => text === ':0' || / flags=\w*d/.test(text ?? ''));
  }

  #send(args: readonly (string | Buffer)[]): Promise<string | null> {
    return new Promise((resolve) => void sendTextCommand(this.connection, args, resolve, false));
  }

  /** Sends WATCH for `keys` on the dedicated connection, and answers the client. */
  add(keys: readonly Buffer[], slots: ReadonlySet<number>): void {
    const isFirst = this.slots.size === 0;
    for (const slot of slots) this.slots.add(slot);
    for (const key of keys) this.keys.push(key.toString('latin1'));
    const { connection } = this;
    // The three cases are a Redis Cluster node, another proxy, and a Redis server that never redirects.
    if (connection.options.kind.redirectsPerCommand) {
      this.#client.expectReplies(connection);
      // The client's next commands need to know which node watches the keys.
      this.#client.afterReplies(() => undefined);
      this.#addAtNode(connection, keys, isFirst);
    } else if (connection.options.kind.redirects) this.#addAtPeer(connection, keys, slots.size > 1);
    else {
      const command = encodeCommand(['WATCH', ...keys]);
      // `1, false`: one command, which runs no Lua. It returns `false` if the server is unreachable.
      if (forwardOver(this.#client, connection, command, 0, command.length, 1, false)) return;
      this.invalidate();
      this.#client.reply(lossReply(connection, 'unreachable'));
    }
  }

  /**
   * Watches keys on another proxy. One that lacks the commit protocol accepts only one slot per command. The client gets
   * a single reply: the first error, or OK.
   */
  #addAtPeer(connection: BackendConnection, keys: readonly Buffer[], spansSlots: boolean): void {
    const isWhole = spansSlots && acceptsAnyShards(this.#client);
    const parts = spansSlots && !isWhole ? groupKeysBySlot(this.#client, keys) : [keys];
    let remaining = parts.length;
    const failures: (string | null)[] = [];
    const onReply = (text: string | null): void => {
      // The keys share a shard in this proxy's table, so this error means that one of the slots has moved.
      if (isWhole && text?.startsWith('-CROSSSLOT') === true) this.#isOutdated = true;
      else if (this.#recordPeerReply(text)) failures.push(text);
      if (--remaining === 0)
        this.#replyToClient(connection, failures.length === 0 ? '+OK' : failures[0]);
    };
    this.#client.expectReplies(connection);
    // `false`: this is a client's command, not one of the proxy's own.
    for (const part of parts) sendTextCommand(connection, ['WATCH', ...part], onReply, false);
  }

  /**
   * Watches keys on a Redis Cluster node.
   * @param source The connection on which the client expects the reply.
   * @param mayMove Follows ASK, which is possible only while no other key is watched.
   */
  #addAtNode(source: BackendConnection, keys: readonly Buffer[], mayMove: boolean): void {
    const { connection } = this;
    const { context } = this.#client;
    const onReply = (text: string | null): void => {
      const to = parseRedirection(Buffer.from(`${text}\r\n`, 'latin1'), connection.options.kind);
      // The importing node, if the reply is an ASK that names another known node.
      const group = context.groups.find(
        ({ address }) =>
          to?.isAsk === true &&
          address !== connection.options.address &&
          isRedirectionTo(to, address),
      );
      if (mayMove && group !== undefined && this.#moveTo(group)) {
        this.#addAtNode(source, keys, false);
        return;
      }
      // After a redirect that is not followed, nothing watches the keys. The client gets OK, and its EXEC fails.
      this.#isOutdated ||= to !== null;
      this.#replyToClient(source, to === null ? text : '+OK');
    };
    // The key may not have migrated yet, and then the importing node does not see its changes. That concerns a later
    // WATCH (`source === connection`), not the one that has just been redirected here.
    if (this.isAsking && source === connection) this.#isOutdated = true;
    else if (this.isAsking) sendAsking(connection);
    sendTextCommand(connection, ['WATCH', ...keys], onReply, false);
  }

  /** Switches to a connection to the importing node. Returns `false` if the watch stays where it is. */
  #moveTo(group: BackendGroup): boolean {
    const former = this.#reservation;
    // A tracking client lends its connections to one holder at a time.
    if (former === null || this.#client.tracking !== null) return false;
    const reservation = reserveConnection(this.#client, group, this);
    if (reservation === null) return false;
    returnConnection(this.#client, former, this);
    this.#reservation = reservation;
    this.isAsking = true;
    // Tells WAIT that this node may have writes for a slot that it does not own yet.
    group.isRedirectTarget = true;
    return true;
  }

  invalidate(): void {
    this.#isOutdated = true;
  }

  /** Follows the client's HELLO, so that the reply to EXEC has its new RESP version. */
  setProtocol(protocol: 2 | 3): void {
    for (const other of this.#others) other.setProtocol(protocol);
    if (this.#reservation === null) return;
    this.#reservation.protocol = protocol;
    sendTextCommand(this.connection, ['HELLO', String(protocol)]);
  }

  /** Returns the connection to the pool. `isClean` means that the server no longer watches any key. */
  end(isClean: boolean): void {
    for (const other of this.#others) other.end(false);
    if (this.#reservation === null) return;
    if (!isClean && !this.#isChecked) sendTextCommand(this.#reservation.connection, ['UNWATCH']);
    if (this.#isFirst) returnConnection(this.#client, this.#reservation, this);
    else this.#client.context.dedicated.release(this.#reservation);
    this.#reservation = null;
  }

  /** Closes the connection instead of returning it, which also ends the watch on the server. */
  cancel(): void {
    for (const other of this.#others) other.cancel();
    if (this.#reservation === null) return;
    if (this.#isFirst) closeConnection(this.#client, this.#reservation, this);
    else this.#client.context.dedicated.drop(this.#reservation, true);
    this.#reservation = null;
  }

  /** Breaks the watch if its server is changing roles, or no longer owns one of the watched slots. */
  onTableChange(): void {
    const { table, groups } = this.#client.context;
    if (table.awaitedMasters.has(this.address)) this.#isOutdated = true;
    for (const slot of this.slots) {
      const group = groups[table.slots[slot] ?? -1];
      if (group?.address !== this.address) this.#isOutdated = true;
    }
  }

  /**
   * Handles a peer's reply to WATCH (`null` if the connection was lost). A redirect invalidates the watch, so that EXEC
   * fails.
   * @returns `true` for any other failure, which has to be reported to the client.
   */
  #recordPeerReply(text: string | null): boolean {
    if (text === null) return true;
    const isRedirected = parseRedirection(Buffer.from(`${text}\r\n`, 'latin1')) !== null;
    this.#isOutdated ||= isRedirected;
    return text.startsWith('-') && !isRedirected;
  }

  /** Answers the client's WATCH. `text` is `null` if the connection was lost. */
  #replyToClient(connection: BackendConnection, text: string | null = null): void {
    const client = this.#client;
    // After a failover EXEC fails anyway, and the client then retries its transaction.
    const reply = text === null ? REPLY_OK : Buffer.from(`${text}\r\n`, 'latin1');
    if (text === null && !this.#isOutdated) client.onReplyLoss(connection, 1, 'lost', false);
    else client.onReplyBytes(connection, reply, 0, reply.length, 1);
  }
}

function groupKeysBySlot({ context }: Client, keys: readonly Buffer[]): Buffer[][] {
  return [...groupBy(keys, (key) => context.placement.getKeySlot(key)).values()];
}
