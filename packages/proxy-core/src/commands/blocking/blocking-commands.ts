import { COMMAND_FLAG, hasFlag, resolveCommand, SLOT_NONE } from '@undermoon/commands';
import { blockingTimeoutMs } from './blocking-timeout.ts';
import { redirectionOf } from '../../routing/read-redirection.ts';
import { errorReply, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import {
  closeConnection,
  returnConnection,
  reserveConnection,
} from '../../forwarding/client-reservations.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import {
  type Reservation,
  type ReservationHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import { unblockClient } from '../../backend/unblock-client.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import type { Blocking, Client, Patience, Redirected, Span } from '../../request/proxy-context.ts';
import { slotRefusal } from '../../forwarding/moved-reply.ts';
import { waitForReplicas } from './wait-command.ts';
import { waitsForSlot, waitsForTable } from '../../forwarding/waits-for-table.ts';

const ERROR_MARKER = 0x2d;

/**
 * Sends a command that may wait on its server over a connection of its own. Later commands of the client are kept
 * until the reply has come. `slot`: of the command's keys; SLOT_NONE for WAIT and WAITAOF.
 */
export function runBlocking(client: Client, span: Span, slot: number, needsMaster: boolean): void {
  const command = Buffer.from(span.bytes.subarray(span.start, span.end));
  // Earlier commands went over another connection, so they must have been executed first.
  client.whenQuiet(() => begin(client, command, slot, needsMaster));
}

function begin(client: Client, command: Buffer, slot: number, needsMaster: boolean): void {
  // The client closed its side after this command, so nothing may be popped for it.
  if (client.isEnding) return;
  const { context } = client;
  const isHeld = slot === SLOT_NONE ? waitsForTable(client) : waitsForSlot(client, slot);
  if (isHeld) {
    client.whenUnparked(() => begin(client, command, slot, needsMaster));
    return;
  }
  if (slot === SLOT_NONE) {
    waitForReplicas(client, command, timeoutOf(client, command));
    return;
  }
  const refusal = slotRefusal(context, slot, needsMaster);
  const group = context.groups[context.table.slots[slot] ?? 0];
  if (refusal !== null || group === undefined) {
    client.reply(refusal ?? REPLY_SLOT_DOWN);
    return;
  }
  const call = new BlockedCall(client, command, slot, needsMaster);
  const reservation = reserveConnection(client, group, call);
  if (reservation === null) client.reply(REPLY_NO_CONNECTION);
  else call.begin(reservation);
}

/** After how many milliseconds the server answers by itself; null: perhaps never. */
function timeoutOf({ context }: Client, command: Buffer): number | null {
  const { secondScanner } = context;
  secondScanner.scan(command, 0, command.length);
  return blockingTimeoutMs(command, secondScanner);
}

function isReadOnly({ context }: Client, command: Buffer): boolean {
  const { secondScanner } = context;
  secondScanner.scan(command, 0, command.length);
  const id = resolveCommand(command, secondScanner);
  return id >= 0 && hasFlag(id, COMMAND_FLAG.READONLY);
}

/** A command that waits on its server, over a connection that is reserved for it. */
class BlockedCall implements Blocking, ReservationHolder, ReplySink, Redirected {
  readonly owner = null;
  readonly client: Client;
  readonly slot: number;
  readonly timeoutMs: number | null;
  readonly slots: readonly [number];
  readonly #command: Buffer;
  readonly #needsMaster: boolean;
  #reservation: Reservation | null = null;
  /** The redirection that the client gets in place of the server's error, because its slot is no longer served here. */
  #redirection: Buffer | null = null;
  #redirectedAtMs = 0;
  /**
   * Whether the command was ended because its slot is being handed over. It is sent again when the new owner is
   * known.
   */
  #isSuspended = false;
  /** The part of the server's error that has come so far. */
  #error: Buffer[] = [];
  #isHeld = false;
  #isStarted = false;
  /** The connection that owes the reply. Others may have been asked since. */
  #owedBy: BackendConnection | null = null;
  #patience: Patience | null = null;

  constructor(client: Client, command: Buffer, slot: number, needsMaster: boolean) {
    this.client = client;
    this.slot = slot;
    this.slots = [slot];
    this.#command = command;
    this.timeoutMs = timeoutOf(client, command);
    this.#needsMaster = needsMaster;
  }

  /** A suspended command is answered soon, so it does not count as blocking. */
  get isBlocking(): boolean {
    return !this.#isSuspended;
  }

  get patience(): Patience {
    return (this.#patience ??= this.client.context.redirects.patienceOf(this.client));
  }

  begin(reservation: Reservation): void {
    const { connection } = reservation;
    const command = this.#command;
    this.#owedBy = connection;
    this.#reservation = reservation;
    this.client.blocked = this;
    if (!connection.request(this, 1, false, command, 0, command.length)) {
      this.client.reply(lossReply(connection, 'unreachable'));
      this.#finish();
      return;
    }
    this.client.owe(connection);
    this.client.whenQuiet(() => this.#finish());
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', take: (isEnded: boolean) => void): void {
    if (this.#reservation === null) take(false);
    else {
      const { dedicated } = this.client.context;
      unblockClient(dedicated, this.#reservation, reason, (text) => take(text === ':1'));
    }
  }

  /** The client is gone. Closing the connection also ends the command on the server. */
  cancel(): void {
    if (this.#reservation !== null) closeConnection(this.client, this.#reservation, this);
    this.#reservation = null;
  }

  onTableChange(): void {
    const { context } = this.client;
    if (this.#reservation === null || this.#redirection !== null) return;
    if ((context.table.handedOver?.[this.slot] ?? 0) !== 0) {
      this.#isSuspended = true;
      // The client has waited for its slot only since now, however often the slot moves.
      this.#patience = null;
    }
    const owner = context.table.slots[this.slot] ?? -1;
    const refusal = slotRefusal(context, this.slot, this.#needsMaster);
    // The slot went to the other server beside this proxy, so the client may send the command again.
    const isSame = refusal === null && context.groups[owner]?.address === this.#reservation.address;
    if (isSame && !this.#isSuspended) return;
    this.#redirection = refusal ?? errorReply('TRYAGAIN the slot is served by another server now');
    this.#redirectedAtMs = context.loop.watchedMs;
    this.#endForRedirection(this.#reservation);
  }

  onTick(): void {
    const { loop, replyTimeout } = this.client.context;
    if (this.#redirection === null || this.#reservation === null) return;
    if (loop.watchedMs - this.#redirectedAtMs >= replyTimeout.ms) {
      closeConnection(this.client, this.#reservation, this);
    }
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (!this.#isStarted) {
      this.#isStarted = true;
      const mayBeRedirected = this.#redirection !== null || source.options.isPeer;
      this.#isHeld = mayBeRedirected && bytes[start] === ERROR_MARKER;
    }
    if (!this.#isHeld) {
      this.client.onReplyBytes(this.#owedBy ?? source, bytes, start, end, completed);
      return;
    }
    this.#error.push(Buffer.from(bytes.subarray(start, end)));
    if (completed > 0) this.#takeError(source);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    const isPassedInPart = isCut && !this.#isHeld;
    if (this.#redirection === null || isPassedInPart) {
      this.client.onReplyLoss(this.#owedBy ?? source, count, loss, isPassedInPart);
      return;
    }
    // A redirected client sends the command again, which could pop a second element if the server had popped one
    // already.
    const isUnsure = loss !== 'unreachable' && !isReadOnly(this.client, this.#command);
    const isTold = this.client.context.isPlain || this.#isSuspended || isUnsure;
    this.refuse(isTold ? lossReply(source, loss) : this.#redirection);
  }

  retry(group: BackendGroup): void {
    const command = this.#command;
    this.#reservation = reserveConnection(this.client, group, this);
    if (this.#reservation === null) this.refuse(REPLY_NO_CONNECTION);
    else if (!this.#reservation.connection.request(this, 1, false, command, 0, command.length)) {
      this.refuse(lossReply(this.#reservation.connection, 'unreachable'));
    }
  }

  refuse(reply: Buffer): void {
    if (this.#owedBy !== null) this.client.onReplyBytes(this.#owedBy, reply, 0, reply.length, 1);
    this.client.context.loop.output.flush();
  }

  /** Nothing was popped. Clients of a cluster are redirected; for plain clients the command goes to the next server. */
  #takeError(source: BackendConnection): void {
    const { isPlain, redirects } = this.client.context;
    const error = Buffer.concat(this.#error);
    const ours = this.#redirection;
    const theirs = source.options.isPeer ? redirectionOf(error) : null;
    if (!this.#isSuspended && (!isPlain || (ours === null && theirs === null))) {
      this.refuse(ours ?? error);
      return;
    }
    this.#error = [];
    this.#isStarted = false;
    this.#redirection = null;
    this.#isSuspended = false;
    if (this.#reservation !== null) returnConnection(this.client, this.#reservation, this);
    this.#reservation = null;
    if (theirs === null) redirects.again(this);
    else redirects.follow(this, source.options, theirs);
  }

  #finish(): void {
    this.client.blocked = null;
    if (this.#reservation !== null) returnConnection(this.client, this.#reservation, this);
    this.#reservation = null;
  }

  #endForRedirection(reservation: Reservation): void {
    const drop = (): void => {
      if (reservation === this.#reservation) closeConnection(this.client, reservation, this);
    };
    // The server has not received the command.
    if (reservation.connection.state !== 'ready') drop();
    else {
      const { dedicated } = this.client.context;
      unblockClient(dedicated, reservation, 'ERROR', (_, loss) => {
        if (loss === 'unreachable') drop();
      });
    }
  }
}
