import type { NodeAddress } from '@undermoon/cluster-meta';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import type { PermitView } from '../event-loop/server-permits.ts';
import { findInfoField } from '../protocol/info-field.ts';
import {
  encodeMarker,
  type PublishCommand,
  type ReceiptChannel,
  writeReceipt,
} from '../protocol/receipt.ts';
import type { EncodedCommands } from './ack-waiter.ts';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import { MASTER_CHECK } from './backend-handshake.ts';
import type { BackendLoss } from './lost-replies.ts';
import { checkDeadline } from './reply-deadline.ts';
import { sendOnce } from './reply-text.ts';

/** The stream of the publisher's own connection. */
export const OWN_STREAM = 0;
/** That connection bypasses the gate, and its commands fail with their socket instead of waiting for a new one. */
export const OWN_CONNECTION = {
  protocol: 2,
  gate: null,
  isDedicated: true,
  mayWait: false,
  resendBytesMax: 0,
} as const;
const DENIED = /^(?:ERR unknown command|NOPERM)/;

export interface PublisherOptions {
  readonly address: NodeAddress;
  /** Opens a connection to the master that no client uses. */
  connect(options: typeof OWN_CONNECTION): BackendConnection;
}

export interface PublisherListener {
  /**
   * Called when the master has replied to `send`.
   * @param receipt Its number, or 0 if there was none or it has to be sent again.
   */
  onSent(receipt: number): void;
  /** Called when the connection has failed, or the server has turned out to be a replica. */
  onMasterLost(loss: BackendLoss): void;
}

/** Encodes the receipts for one master, each behind a commit marker if it has an AOF, and sends those of no batch. */
export class ReceiptPublisher implements ReplySink {
  /** As a sink, this object belongs to no client and stays out of the metrics. */
  readonly owner = null;
  readonly isInternal = true;
  /** The error with which the master has denied both commands, or `null` once it has accepted one. */
  denial: string | null = null;
  readonly #permit: PermitView;
  readonly #channel: ReceiptChannel;
  readonly #listener: PublisherListener;
  readonly #options: PublisherOptions;
  #command: PublishCommand = 'SPUBLISH';
  /** The encoded commands by database. They are valid for `#command` and `#markerVersion`. */
  readonly #encoded = new Map<number, EncodedCommands>();
  #markerVersion = -1;
  /** The size of the last of these commands, which publishes the receipt. */
  #publishBytes = 0;
  #connection: BackendConnection | null = null;
  /** The receipt of the last `send`, and the number of replies that it still expects. */
  #receipt = 0;
  #pendingReplies = 0;

  constructor(
    permit: PermitView,
    channel: ReceiptChannel,
    listener: PublisherListener,
    options: PublisherOptions,
  ) {
    this.#permit = permit;
    this.#channel = channel;
    this.#listener = listener;
    this.#options = options;
  }

  /** True from `send` until the master has replied. */
  get isBusy(): boolean {
    return this.#pendingReplies > 0;
  }

  /** Returns the commands of a receipt on a connection to a client's `database`. They are valid until the next call. */
  encode(stream: number, receipt: number, database: number): EncodedCommands {
    const { markerVersion } = this.#permit;
    if (markerVersion !== this.#markerVersion) this.#encoded.clear();
    this.#markerVersion = markerVersion;
    const commands = this.#encoded.get(database) ?? this.#build(database);
    writeReceipt(commands.bytes, stream, receipt);
    return commands;
  }

  /** Sends a receipt, or with 0 only the commit marker. */
  send(receipt: number): void {
    const { bytes, count } = this.encode(OWN_STREAM, receipt, 0);
    const end = receipt > 0 ? bytes.length : bytes.length - this.#publishBytes;
    if (end === 0) return;
    const sentCount = receipt > 0 ? count : count - 1;
    this.#receipt = receipt;
    this.#pendingReplies = sentCount;
    const connection = (this.#connection ??= this.#connect());
    if (connection.request(this, sentCount, false, bytes, 0, end, false)) connection.flushTurn();
    else this.onReplyLoss(connection, sentCount, 'unreachable');
  }

  // Cold path: only while receipts are overdue.
  /** Finds out whether the server has become a replica, which accepts receipts without replicating them. */
  checkRole(): void {
    sendOnce((this.#connection ??= this.#connect()), MASTER_CHECK, (info) => {
      if (findInfoField(info ?? '', 'role') === 'slave') this.#listener.onMasterLost('lost');
    });
  }

  tick(): void {
    if (this.#connection !== null) checkDeadline(this.#connection);
  }

  close(): void {
    const connection = this.#connection;
    this.#connection = null;
    connection?.destroy();
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.#pendingReplies -= completed;
    if (this.#pendingReplies > 0) return;
    const isRejected = source.isError && this.#receipt > 0;
    if (isRejected) return this.#onRejected(bytes.toString('latin1', start + 1, end - 2));
    if (this.#receipt > 0) this.denial = null;
    this.#listener.onSent(this.#receipt);
  }

  onReplyLoss(_source: BackendConnection, count: number, loss: BackendLoss): void {
    this.#pendingReplies -= count;
    if (this.#pendingReplies === 0) this.#listener.onMasterLost(loss);
  }

  /** Tries PUBLISH if SPUBLISH is denied. Any other error, such as BUSY, will pass. */
  #onRejected(error: string): void {
    if (!DENIED.test(error)) return this.#listener.onSent(0);
    const hasOther = this.#command === 'SPUBLISH';
    this.#command = hasOther ? 'PUBLISH' : 'SPUBLISH';
    this.#encoded.clear();
    if (hasOther) return this.send(this.#receipt);
    this.denial = omitEchoedArguments(error);
    this.#listener.onSent(this.#receipt);
  }

  // Cold path: once per database and version of the shard's record.
  #build(database: number): EncodedCommands {
    const version = this.#markerVersion;
    const marker = version < 0 ? [] : encodeMarker(this.#options.address, version, database);
    const publish = this.#channel.encode(this.#command);
    const commands = { bytes: Buffer.concat([...marker, publish]), count: marker.length + 1 };
    this.#publishBytes = publish.length;
    this.#encoded.set(database, commands);
    return commands;
  }

  // Cold path: once per connection.
  #connect(): BackendConnection {
    const connection = this.#options.connect(OWN_CONNECTION);
    connection.onLost = () => {
      // Otherwise `onReplyLoss` reports it.
      if (!this.isBusy) this.#listener.onMasterLost('lost');
    };
    return connection;
  }
}
