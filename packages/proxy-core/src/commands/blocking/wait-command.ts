import { MARK_CHANNEL_PREFIX } from '@undermoon/migration';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import { minimumOf } from '../../protocol/minimum-reply.ts';
import {
  type Reservation,
  type ReservationHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import { unblockClient } from '../../backend/unblock-client.ts';
import type { Blocking, Client } from '../../request/proxy-context.ts';
import { askOver, ReplyText } from '../../backend/reply-text.ts';
import { lossReply } from '../../backend/loss-reply.ts';

const LINE_END = '\r\n';

// This write moves the replication offset of the connection past all earlier writes, because WAIT only waits for the
// connection's own writes.
const MARK_OFFSET: readonly string[] = ['PUBLISH', `${MARK_CHANNEL_PREFIX}wait`, ''];

/**
 * WAIT and WAITAOF. The client's writes may have gone to any server behind the proxy, so each server waits for its
 * own replicas, and the client gets the smallest answer. `timeoutMs`: see `ReservationHolder`.
 */
export function waitForReplicas(client: Client, command: Buffer, timeoutMs: number | null): void {
  const { context, session } = client;
  if (context.servers.length === 0) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const call = new WaitCall(client, timeoutMs);
  for (const { address } of context.servers) {
    const reservation = context.dedicated.take(address, session.protocol, call);
    if (reservation !== null) call.reservations.push(reservation);
  }
  if (call.reservations.length === context.servers.length) call.begin(command);
  else {
    call.giveBack();
    client.reply(REPLY_NO_CONNECTION);
  }
}

class WaitCall implements Blocking, ReservationHolder {
  readonly isBlocking = true;
  readonly timeoutMs: number | null;
  reservations: Reservation[] = [];
  readonly #client: Client;
  readonly #answers: string[] = [];

  constructor(client: Client, timeoutMs: number | null) {
    this.#client = client;
    this.timeoutMs = timeoutMs;
  }

  begin(command: Buffer): void {
    this.#client.blocked = this;
    this.#client.deferReply();
    // A server that is known to be unreachable answers at once.
    for (const { connection, address } of this.reservations) {
      askOver(connection, MARK_OFFSET);
      const lost = `-ERR connection to ${address} was lost`;
      const sink = new ReplyText((text) => this.#take(text ?? lost), false);
      if (!connection.request(sink, 1, false, command, 0, command.length)) {
        this.#take(lossReply(connection, 'unreachable').toString().trimEnd());
      }
    }
  }

  giveBack(): void {
    const { dedicated } = this.#client.context;
    for (const reservation of this.reservations) dedicated.give(reservation);
    this.reservations = [];
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', take: (isEnded: boolean) => void): void {
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    let left = reservations.length;
    let isAnswered = left === 0;
    // Once one server has ended its wait, servers that cannot be asked yet are not waited for.
    const note = (text: string | null): void => {
      left--;
      if (isAnswered || (text !== ':1' && left > 0)) return;
      isAnswered = true;
      take(text === ':1');
    };
    if (isAnswered) take(false);
    for (const reservation of reservations) unblockClient(dedicated, reservation, reason, note);
  }

  cancel(): void {
    const { dedicated } = this.#client.context;
    const { reservations } = this;
    this.reservations = [];
    for (const reservation of reservations) dedicated.drop(reservation);
  }

  #take(answer: string): void {
    const client = this.#client;
    this.#answers.push(answer);
    if (client.isClosed || this.#answers.length < this.reservations.length) return;
    client.blocked = null;
    this.giveBack();
    client.replyDeferred(Buffer.from(`${minimumOf(this.#answers)}${LINE_END}`, 'latin1'));
  }
}
