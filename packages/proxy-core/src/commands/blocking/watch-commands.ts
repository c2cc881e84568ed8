import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { redirectionOf } from '../../routing/read-redirection.ts';
import {
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  REPLY_TRANSACTION_APART,
} from '../../protocol/replies.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import {
  closeConnection,
  returnConnection,
  reserveConnection,
} from '../../forwarding/client-reservations.ts';
import {
  type Reservation,
  type ReservationHolder,
  REPLY_NO_CONNECTION,
} from '../../backend/dedicated-pool.ts';
import type { Client, Span, Watching } from '../../request/proxy-context.ts';
import { askOver } from '../../backend/reply-text.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import { slotRefusal } from '../../forwarding/moved-reply.ts';

const WATCH_IN_MULTI = errorReply('ERR WATCH inside MULTI is not allowed');

/**
 * WATCH of keys in these slots. The session keeps the connection that watches them until EXEC, DISCARD, UNWATCH or
 * RESET.
 */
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
  const keys: Buffer[] = [];
  for (let i = 1; i < scanner.argc; i++) {
    keys.push(Buffer.from(bytes.subarray(scanner.argStart[i], scanner.argEnd[i])));
  }
  // The client's own earlier writes went over another connection. They must not make EXEC fail.
  client.whenQuiet(() => start(client, keys, slots));
}

/** Lets the session use the shared connections again. No reply may be owed. */
export function endWatch(client: Client, isClean: boolean): void {
  const { watching, session } = client;
  if (watching === null) return;
  client.watching = null;
  session.slowPath &= ~SLOW_PATH.WATCH;
  watching.end(isClean);
}

function start(client: Client, keys: readonly Buffer[], slots: ReadonlySet<number>): void {
  const { context, session } = client;
  const [slot = 0] = slots;
  // The routing table may have changed since.
  const refusal = areTogether(context, slots)
    ? slotRefusal(context, slot, false)
    : REPLY_TRANSACTION_APART;
  const group = context.groups[context.table.slots[slot] ?? 0];
  if (refusal !== null || group === undefined) {
    client.reply(refusal ?? REPLY_SLOT_DOWN);
    return;
  }
  const known = client.watching;
  if (known?.isBroken === true) client.reply(REPLY_OK);
  else if (known instanceof Watch && known.address === group.address) known.add(keys, slots);
  else if (known !== null) {
    client.reply(context.isPlain ? REPLY_TRANSACTION_APART : REPLY_CROSSSLOT);
  } else {
    const watching = new Watch(client);
    const reservation = reserveConnection(client, group, watching);
    if (reservation === null) {
      client.reply(REPLY_NO_CONNECTION);
      return;
    }
    client.watching = watching;
    session.slowPath |= SLOW_PATH.WATCH;
    watching.begin(reservation, keys, slots);
  }
}

class Watch implements Watching, ReservationHolder {
  readonly isBlocking = false;
  readonly #client: Client;
  readonly #slots = new Set<number>();
  #reservation: Reservation | null = null;
  #isOutdated = false;

  constructor(client: Client) {
    this.#client = client;
  }

  get address(): NodeAddress {
    return this.connection.options.address;
  }

  get connection(): BackendConnection {
    if (this.#reservation === null) throw new Error('a watch without a connection');
    return this.#reservation.connection;
  }

  /** Whether a watched key may have been changed without being noticed, so that EXEC has to fail. */
  get isBroken(): boolean {
    return this.#isOutdated || this.#reservation === null || this.#reservation.isLost;
  }

  begin(reservation: Reservation, keys: readonly Buffer[], slots: ReadonlySet<number>): void {
    this.#reservation = reservation;
    this.add(keys, slots);
  }

  add(keys: readonly Buffer[], slots: ReadonlySet<number>): void {
    for (const slot of slots) this.#slots.add(slot);
    const { connection } = this;
    if (connection.options.isPeer)
      this.#addAtPeer(connection, slots.size > 1 ? bySlot(keys) : [keys]);
    else {
      const command = encodeCommand(['WATCH', ...keys]);
      this.#client.forward(connection, 1, command, 0, command.length);
    }
  }

  /**
   * Watches keys at another proxy, which takes keys of one slot at a time. The client gets one reply: the first
   * error, or OK.
   */
  #addAtPeer(connection: BackendConnection, parts: readonly (readonly Buffer[])[]): void {
    let left = parts.length;
    const failures: (string | null)[] = [];
    const take = (text: string | null): void => {
      if (this.#isFailure(text)) failures.push(text);
      if (--left === 0) this.#onPeerReply(connection, failures.length === 0 ? '+OK' : failures[0]);
    };
    this.#client.owe(connection);
    for (const part of parts) askOver(connection, ['WATCH', ...part], take, false);
  }

  speak(protocol: 2 | 3): void {
    if (this.#reservation === null) return;
    this.#reservation.protocol = protocol;
    askOver(this.connection, ['HELLO', String(protocol)]);
  }

  end(isClean: boolean): void {
    if (this.#reservation === null) return;
    if (!isClean) askOver(this.connection, ['UNWATCH']);
    returnConnection(this.#client, this.#reservation, this);
    this.#reservation = null;
  }

  cancel(): void {
    if (this.#reservation !== null) closeConnection(this.#client, this.#reservation, this);
    this.#reservation = null;
  }

  onTableChange(): void {
    const { table, groups } = this.#client.context;
    for (const slot of this.#slots) {
      const group = groups[table.slots[slot] ?? -1];
      if (group?.address !== this.address) this.#isOutdated = true;
    }
  }

  /** Whether another proxy did not watch the keys but redirected, so that EXEC will fail. Null: there is no reply. */
  #isFailure(text: string | null): boolean {
    if (text === null) return true;
    const isRedirected = redirectionOf(Buffer.from(`${text}\r\n`, 'latin1')) !== null;
    this.#isOutdated ||= isRedirected;
    return text.startsWith('-') && !isRedirected;
  }

  #onPeerReply(connection: BackendConnection, text: string | null = null): void {
    const client = this.#client;
    const reply = Buffer.from(`${text ?? ''}\r\n`, 'latin1');
    if (text === null) client.onReplyLoss(connection, 1, 'lost', false);
    else client.onReplyBytes(connection, reply, 0, reply.length, 1);
  }
}

function bySlot(keys: readonly Buffer[]): Buffer[][] {
  const parts = new Map<number, Buffer[]>();
  for (const key of keys) {
    const slot = keySlot(key, 0, key.length);
    const part = parts.get(slot);
    if (part === undefined) parts.set(slot, [key]);
    else part.push(key);
  }
  return [...parts.values()];
}
