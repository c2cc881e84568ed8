// BLPOP, XREAD BLOCK and the like, for keys on one server. They would stall a shared backend connection, so each
// reserves a dedicated one. `cross-shard/polling-call.ts` handles keys on several servers.
//
// `secondScanner` is a reusable parser, which holds the argument positions of the command that it scanned last.
import { COMMAND_FLAG, COMMAND_ID, hasFlag, resolveCommand, SLOT_NONE } from '@undermoon/commands';
import { parseBlockingTimeoutMs, shortenTimeout } from './blocking-timeout.ts';
import { resolveLastIds } from './last-ids.ts';
import { parseRedirection } from '../../routing/read-redirection.ts';
import {
  getBulkPayload,
  splitElements,
  errorReply,
  REPLY_SLOT_DOWN,
} from '../../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import {
  closeConnection,
  returnConnection,
  reserveConnection,
} from '../../forwarding/dedicated-connections.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import {
  type DedicatedConnection,
  type DedicatedConnectionHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import type { KeyLock } from '../../event-loop/key-locks.ts';
import { checkBlocked, isForcedUnblock, unblockClient } from '../../backend/unblock-client.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import { type Blocking, NO_REPLY, type Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { RetryBudget, Redirected } from '../../request/redirects.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import { waitForReplicas } from './wait-command.ts';
import { parkForSlot, parkForTable } from '../../forwarding/park-for-table.ts';
import { sendAsking } from '../../backend/reply-text.ts';
import { refreshTopology, reportDemotion } from '../../request/refresh-topology.ts';
import { ERROR_MARKER } from '../../protocol/resp-bytes.ts';

/** A command whose redirect takes longer than this to arrive was accepted, and has been blocked in the meantime. */
const BLOCKED_AFTER_MS = 500;

/**
 * Runs a blocking command on a dedicated connection. The client's later commands wait until it has been answered.
 * @param slot The slot of the command's keys, or `SLOT_NONE` for WAIT and WAITAOF.
 * @param needsMaster True if a local replica may not serve the command, even in READONLY mode.
 */
export function runBlocking(client: Client, span: Span, slot: number, needsMaster: boolean): void {
  const command = Buffer.from(span.bytes.subarray(span.start, span.end));
  // Earlier commands used a different connection, so wait for their replies to preserve ordering.
  client.afterReplies(() => begin(client, command, slot, needsMaster));
}

function begin(client: Client, command: Buffer, slot: number, needsMaster: boolean): void {
  // The client half-closed its connection after this command; do not pop an element that it may never read.
  if (client.isEnding) return client.endAfterReplies();
  const { context } = client;
  // During a handover the client is parked (suspended), and this function runs again afterwards.
  const mustWait = slot === SLOT_NONE ? parkForTable(client) : parkForSlot(client, slot);
  if (mustWait) {
    client.whenUnparked(() => begin(client, command, slot, needsMaster), command);
    return;
  }
  if (slot === SLOT_NONE) {
    waitForReplicas(client, command, getTimeoutMs(client, command));
    return;
  }
  // `error` is MOVED if another node serves the slot.
  const error = checkSlotServed(context, slot, needsMaster);
  const group = context.groups[context.table.slots[slot] ?? 0];
  if (error !== null || group === undefined) {
    client.reply(error ?? REPLY_SLOT_DOWN);
    return;
  }
  const call = new BlockedCall(client, command, slot, needsMaster);
  const reservation = reserveConnection(client, group, call);
  if (reservation === null) client.reply(REPLY_NO_CONNECTION);
  else call.begin(reservation);
}

/** Returns the command's server-side timeout in milliseconds, or `null` if it may block forever. */
function getTimeoutMs({ context }: Client, command: Buffer): number | null {
  const { secondScanner } = context;
  secondScanner.scan(command, 0, command.length);
  return parseBlockingTimeoutMs(command, secondScanner);
}

function isReadOnly({ context }: Client, command: Buffer): boolean {
  const { secondScanner } = context;
  secondScanner.scan(command, 0, command.length);
  const id = resolveCommand(command, secondScanner);
  return id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY);
}

/** Checks whether a command that an unlocked key wakes could write a locked one. That of a module may do anything. */
function movesIntoLock({ context }: Client, command: Buffer, lock: KeyLock): boolean {
  const { secondScanner: scanner } = context;
  scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  if (id !== COMMAND_ID.BLMOVE && id !== COMMAND_ID.BRPOPLPUSH) return id < 0;
  const isLocked = (index: number): boolean =>
    lock.hasKey(command.toString('latin1', scanner.argStart[index], scanner.argEnd[index]));
  return isLocked(2) && !isLocked(1);
}

/**
 * A blocking command in flight on a dedicated connection.
 *
 * If its slot moves, the command has to leave the old server without losing an element. Closing the connection could
 * discard one that was just popped, so the proxy sends CLIENT UNBLOCK … ERROR and awaits the reply. A result goes to
 * the client as usual. An error proves that nothing was popped, so the command is retried or redirected.
 *
 * Invariant: a command that may have popped an element is never sent again.
 */
class BlockedCall implements Blocking, DedicatedConnectionHolder, ReplySink, Redirected<Client> {
  /** `null`, because the command need not be kept in order with others if its connection breaks. */
  readonly owner = null;
  readonly client: Client;
  readonly slot: number;
  /** The client's timeout, or `null` if the command may block forever. */
  readonly timeoutMs: number | null;
  readonly slots: readonly [number];
  #command: Buffer;
  readonly #needsMaster: boolean;
  /** The monotonic time of the first attempt, from which the client's timeout counts. */
  readonly #startedAtMs: number;
  /** The connection of the current attempt. `null` between attempts and after the end. */
  #reservation: DedicatedConnection | null = null;
  /** Replaces the server's error reply once the slot is no longer served by that server. */
  #redirection: Buffer | null = null;
  /** When `#redirection` was set, in `loop.runningMs` time. `onTick` limits the wait for the reply from then on. */
  #redirectedAtMs = 0;
  /**
   * The connection on which CLIENT UNBLOCK found no blocked command, or `null`. CLIENT UNBLOCK travels on a different
   * connection and can overtake the command, so `onTick` repeats it.
   */
  #unblockMissedOn: DedicatedConnection | null = null;
  /** The connection on which the server is known to have blocked the current attempt, or `null`. */
  #blockedOn: DedicatedConnection | null = null;
  /** True once the backend has answered CLIENT UNBLOCK with an error, which shortens the wait in `onTick`. */
  #isUnblockRejected = false;
  /** The error that `fail` has set, which rules out a retry. `NO_REPLY` closes the client's connection instead. */
  #failure: Buffer | null = null;
  /** Set when the command was unblocked for a slot handover. It is resent once the new owner is known. */
  #isSuspended = false;
  /** The chunks of the server's error reply received so far. */
  #error: Buffer[] = [];
  /** True if the reply is an error that may lead to a retry or redirect, and is therefore collected in `#error`. */
  #isBuffering = false;
  /** True once the first byte of the reply to the current attempt has arrived. */
  #isStarted = false;
  /** The connection on which the client expects the reply. Retries may use other connections. */
  #replyConnection: BackendConnection | null = null;
  /** Limits how long redirects are followed. Resetting it to `null` restarts the deadline. */
  #retryBudget: RetryBudget | null = null;
  /** When the command was last resent, in `loop.runningMs` time, or 0 if it never was. */
  #retriedAtMs = 0;
  /** The upstream master that ended the command to become a replica, and how long to wait for its successor. */
  #demoted: { readonly address: string; readonly untilMs: number } | null = null;

  constructor(client: Client, command: Buffer, slot: number, needsMaster: boolean) {
    this.client = client;
    this.slot = slot;
    this.slots = [slot];
    this.#command = command;
    this.timeoutMs = getTimeoutMs(client, command);
    this.#needsMaster = needsMaster;
    this.#startedAtMs = client.context.clock.monotonicMs();
  }

  /** A suspended command gets its reply promptly, so it does not count as blocking. */
  get isBlocking(): boolean {
    return !this.#isSuspended;
  }

  get retryBudget(): RetryBudget {
    return (this.#retryBudget ??= this.client.context.redirects.createRetryBudget(this.client));
  }

  /** Sends the first attempt. The client counts as blocked until it has a reply, from whichever attempt. */
  begin(reservation: DedicatedConnection): void {
    const { connection } = reservation;
    const command = this.#command;
    this.#replyConnection = connection;
    this.#reservation = reservation;
    this.client.blocked = this;
    const { secondScanner, options } = this.client.context;
    secondScanner.scan(command, 0, command.length);
    if (options.upstream === null)
      resolveLastIds(connection, command, secondScanner, (resolved) => (this.#command = resolved));
    if (!connection.send(this, command)) {
      this.client.reply(lossReply(connection, 'unreachable'));
      this.#finish();
      return;
    }
    this.client.expectReplies(connection);
    this.client.afterReplies(() => this.#finish());
  }

  listNames(): readonly Buffer[] {
    return splitElements(this.#command).map(getBulkPayload);
  }

  /** Implements CLIENT UNBLOCK. `callback` gets `true` if the server has unblocked the command. */
  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    if (this.#reservation === null) callback(false);
    else {
      const { dedicated } = this.client.context;
      unblockClient(dedicated, this.#reservation, reason, (text) => callback(text === ':1'));
    }
  }

  /** Interrupts the command and replies with `error`, unless the server has already produced a result. */
  fail(error: Buffer): void {
    this.#failure = error;
    if (this.#reservation === null || this.#redirection !== null) return;
    this.#redirection = error;
    this.#redirectedAtMs = this.client.context.loop.runningMs;
    this.#interrupt(this.#reservation);
  }

  /** Called when the client disconnects. Closing the connection also cancels the command on the server. */
  cancel(): void {
    if (this.#reservation !== null) closeConnection(this.client, this.#reservation, this);
    this.#reservation = null;
  }

  /** Interrupts the command if its slot is being handed over or has a new owner. */
  onTableChange(): void {
    const { context } = this.client;
    if (this.#reservation === null || this.#redirection !== null) return;
    const { address, connection } = this.#reservation;
    // A Redis Cluster node redirects its blocked clients itself, and may not allow CLIENT UNBLOCK.
    const isListed = context.table.localNodes.includes(address);
    if (isListed && connection.options.kind.redirectsPerCommand && connection.state === 'ready')
      return;
    // A master that is handing over must end the command first: once it is a replica, no reply can be acknowledged.
    const isYielding = context.table.awaitedMasters.has(address);
    if (isYielding || (context.table.handoverSlots?.[this.slot] ?? 0) !== 0) {
      this.#isSuspended = true;
      // Time spent blocked before this handover counts against neither deadline.
      connection.restartTimeout();
      this.#retryBudget = null;
    }
    const owner = context.table.slots[this.slot] ?? -1;
    const error = checkSlotServed(context, this.slot, this.#needsMaster);
    // If the slot moved to another local server, there is no redirect, and the client gets TRYAGAIN.
    const isSame = error === null && context.groups[owner]?.address === this.#reservation.address;
    if (isSame && !this.#isSuspended) return;
    this.#redirection = error ?? errorReply('TRYAGAIN the slot has moved to another server');
    this.#redirectedAtMs = context.loop.runningMs;
    this.#interrupt(this.#reservation);
  }

  /**
   * A command that is blocked changes only the key that wakes it, and a locked key wakes it only after the holder's
   * part. So it may stay, and keep its place in line, unless it moves an element to a locked key from a free one.
   */
  onLock(lock: KeyLock, onHarmless: () => void): void {
    const reservation = this.#reservation;
    if (reservation === null) return;
    if (movesIntoLock(this.client, this.#command, lock)) return this.#suspend();
    if (this.#blockedOn === reservation) return onHarmless();
    // It may still be on its way to the server, and find an element there.
    checkBlocked(this.client.context.dedicated, reservation, (isBlocked) => {
      if (reservation !== this.#reservation || this.#isStarted) return;
      if (!isBlocked) return this.#suspend();
      this.#blockedOn = reservation;
      onHarmless();
    });
  }

  /** Makes the command leave its server, and sends it again. */
  #suspend(): void {
    if (this.#reservation === null || this.#redirection !== null) return;
    this.#isSuspended = true;
    this.#reservation.connection.restartTimeout();
    this.#retryBudget = null;
    this.#redirection = errorReply('TRYAGAIN the key is locked by a transaction');
    this.#redirectedAtMs = this.client.context.loop.runningMs;
    this.#interrupt(this.#reservation);
  }

  /** Follows up on an interrupted command: repeats a CLIENT UNBLOCK that missed, and finally closes the connection. */
  onTick(): void {
    const { loop, timeouts, dedicated, options } = this.client.context;
    if (this.#redirection === null || this.#reservation === null) return;
    // Closing the connection fails the command, so a switchover waits for a server or proxy that is only slow.
    const { isExternal = false } = this.#reservation.connection.options;
    // `giveUpMs` is several times as long as `replyMs`.
    const isSwitchover = !isExternal && this.#failure === null && !this.#isUnblockRejected;
    const replyMs = isSwitchover ? timeouts.giveUpMs : timeouts.replyMs;
    // An upstream server that has left the routing table (`isReplaced`) gets only as long as a connection attempt.
    const waitMs = dedicated.isReplaced(this.#reservation)
      ? options.backendConnectTimeoutMs
      : replyMs;
    if (loop.runningMs - this.#redirectedAtMs >= waitMs) {
      closeConnection(this.client, this.#reservation, this);
    } else if (this.#unblockMissedOn === this.#reservation && !this.#isStarted) {
      this.#interrupt(this.#reservation);
    }
  }

  /** Passes a chunk of the reply on, or collects it if it may cause a retry. `completed` is 1 for the last chunk. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (!this.#isStarted) {
      this.#isStarted = true;
      const { kind, isExternal = false } = source.options;
      const mayBeRedirected = this.#redirection !== null || kind.redirects || isExternal;
      this.#isBuffering = mayBeRedirected && bytes[start] === ERROR_MARKER;
    }
    if (!this.#isBuffering) {
      this.client.onReplyBytes(this.#replyConnection ?? source, bytes, start, end, completed);
      return;
    }
    this.#error.push(Buffer.from(bytes.subarray(start, end)));
    if (completed > 0) this.#handleError(source);
  }

  /** Called if the reply will never arrive. `isCut` means that a part of it already has. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    // The command was never sent, and its slot is changing hands, so it can safely go to the new owner.
    if (loss === 'unreachable' && (this.#redirection !== null || wasWithdrawn(source))) {
      // Roles arrive before the routing table, so the new owner may not be known yet.
      this.#isSuspended ||= this.#redirection === null;
      return this.#handleError(source);
    }
    const isPartlyForwarded = isCut && !this.#isBuffering;
    if (this.#redirection === null || isPartlyForwarded) {
      this.client.onReplyLoss(this.#replyConnection ?? source, count, loss, isPartlyForwarded);
      return;
    }
    // A redirected client resends the command, which would pop a second element if the server had already popped
    // one.
    const mayHavePopped = !isReadOnly(this.client, this.#command);
    const reportsLoss = this.client.context.isStandalone || this.#isSuspended || mayHavePopped;
    this.reject(reportsLoss ? lossReply(source, loss) : this.#redirection);
  }

  /**
   * Sends the command to `group` with the rest of its timeout. If that is still the demoted master, it waits.
   * @param isAsking Set after an ASK redirect, when the command must follow ASKING.
   */
  retry(group: BackendGroup, isAsking = false): void {
    if (this.#failure !== null) return this.reject(this.#failure);
    const { context } = this.client;
    if (
      group.address === this.#demoted?.address &&
      context.loop.runningMs < this.#demoted.untilMs
    ) {
      this.#retryBudget = null;
      refreshTopology(context);
      return context.redirects.defer(this);
    }
    const { secondScanner, clock } = context;
    secondScanner.scan(this.#command, 0, this.#command.length);
    const command = shortenTimeout(
      this.#command,
      secondScanner,
      clock.monotonicMs() - this.#startedAtMs,
    );
    this.#reservation = reserveConnection(this.client, group, this);
    if (this.#reservation === null) return this.reject(REPLY_NO_CONNECTION);
    this.#retriedAtMs = this.client.context.loop.runningMs;
    if (isAsking) sendAsking(this.#reservation.connection);
    if (!this.#reservation.connection.send(this, command)) {
      this.reject(lossReply(this.#reservation.connection, 'unreachable'));
    }
  }

  /** Ends the command with an error reply, delivered as if it came from the connection of the first attempt. */
  reject(reply: Buffer): void {
    if (this.#failure === NO_REPLY) return this.client.destroy();
    if (this.#replyConnection !== null)
      this.client.onReplyBytes(this.#replyConnection, reply, 0, reply.length, 1);
    this.client.context.loop.output.flush();
  }

  /**
   * Handles an error reply or a command that was never sent. Nothing was popped. Cluster clients are redirected; on the
   * standalone port the proxy retries on the new owner.
   */
  #handleError(source: BackendConnection): void {
    if (this.#failure !== null) return this.reject(this.#failure);
    const { isStandalone, redirects, loop, timeouts } = this.client.context;
    const error = Buffer.concat(this.#error);
    const localRedirect = this.#redirection;
    const { kind, address, isExternal } = source.options;
    // An upstream server unblocks its clients when it becomes a replica. The command then waits for the new master.
    if (isExternal === true && !kind.redirects && isForcedUnblock(String(error))) {
      const waitMs = Math.min(timeouts.deadlines.commandWaitMs, this.timeoutMs ?? Infinity);
      this.#demoted = { address, untilMs: loop.runningMs + waitMs };
      this.#isSuspended = true;
      reportDemotion(this.client.context, address);
    }
    const peerRedirect = kind.redirects ? parseRedirection(error, kind) : null;
    const isRedirected = localRedirect !== null || peerRedirect !== null;
    const shouldRetry = this.#isSuspended || (isStandalone && isRedirected);
    if (!shouldRetry) {
      this.reject(localRedirect ?? error);
      return;
    }
    // Reset the state of this attempt, and route the command again.
    this.#error = [];
    this.#isStarted = false;
    this.#blockedOn = null;
    this.#redirection = null;
    this.#isSuspended = false;
    // A demoted server closes the connection after this error, so it cannot go back to the pool.
    if (isForcedUnblock(String(error))) this.cancel();
    else if (this.#reservation !== null) returnConnection(this.client, this.#reservation, this);
    this.#reservation = null;
    // Time spent blocked since the last retry does not count against the deadline.
    if (loop.runningMs - this.#retriedAtMs >= BLOCKED_AFTER_MS) this.#retryBudget = null;
    // `follow` obeys the backend's redirect. `again` uses this proxy's routing table, and `defer` does so a bit later.
    if (peerRedirect !== null) redirects.follow(this, source.options, peerRedirect);
    // Without a reply, the command was withdrawn by `onTableChange`, which may still be on the stack.
    else if (error.length === 0) redirects.defer(this);
    else redirects.again(this);
  }

  #finish(): void {
    this.client.blocked = null;
    if (this.#reservation !== null) returnConnection(this.client, this.#reservation, this);
    this.#reservation = null;
  }

  /** Ends the command on its server with CLIENT UNBLOCK, or closes the connection if it has not got there. */
  #interrupt(reservation: DedicatedConnection): void {
    const drop = (): void => {
      if (reservation !== this.#reservation) return;
      this.#reservation = null;
      closeConnection(this.client, reservation, this);
    };
    this.#unblockMissedOn = null;
    const { state, isHeld, locks, sentCount } = reservation.connection;
    // The command has not reached the server yet. The connection is still opening, or holds the command back in the
    // proxy (`isHeld`).
    if (state !== 'ready' || ((isHeld || locks.isWaiting || locks.awaitsNotice) && sentCount === 0))
      drop();
    else {
      const { dedicated } = this.client.context;
      unblockClient(dedicated, reservation, 'ERROR', (text, loss) => {
        // The link to another proxy may be down for a moment. Its probes decide when to give up.
        const { kind, address } = reservation.connection.options;
        const isLinkDown =
          kind.isProxy && this.#failure === null && dedicated.control(address).hasFailedToConnect;
        // ":0" means that the server has found no blocked command.
        if (text === ':0' || isLinkDown) this.#unblockMissedOn = reservation;
        else if (loss === 'unreachable') drop();
        else if (text?.startsWith('-') === true) this.#isUnblockRejected = true;
      });
    }
  }
}

/**
 * Checks whether a connection was closed because its master was demoted, and not because a wait ran out or connecting
 * failed. The gate is open while the master has a valid lease.
 */
function wasWithdrawn({
  options: { gate },
  hasFailedToConnect,
  rejection,
}: BackendConnection): boolean {
  return gate?.isOpen === false && !gate.isTimedOut && !hasFailedToConnect && rejection === '';
}
