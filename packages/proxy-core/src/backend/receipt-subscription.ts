import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, MALFORMED, scanReply } from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { findInfoField } from '../protocol/info-field.ts';
import { readNumber, readStream, type ReceiptChannel, STREAMS_MAX } from '../protocol/receipt.ts';
import type { Connector } from '../sockets/connector.ts';
import type { ConnectHandler, Transport } from '../sockets/transport.ts';

/** The first attempt after a failure is immediate. Each further one waits this much longer, up to the maximum. */
const RETRY_STEP_MS = 100;
const RETRY_MS_MAX = 1000;
/** A connection that stays silent for this long while receipts are overdue may be dead, and is replaced. */
const SILENT_MS = 2000;
/** No reply of the handshake comes near this size. */
const FRAME_BYTES_MAX = 65_536;
const EMPTY: Buffer = Buffer.alloc(0);

export interface SubscriptionOptions {
  readonly servers: Connector;
  readonly connectTimeoutMs: number;
}

export interface SubscriptionListener {
  /** Called when it has been established. Earlier receipts may have been missed. */
  onSubscribed(): void;
  onReceipts(): void;
}

/** The subscription on which one replica passes on the receipts that it has executed. See `replica-acks.ts`. */
export class ReceiptSubscription implements ConnectHandler {
  readonly address: NodeAddress;
  /** The highest number that has arrived on the current socket, and the same for each stream. */
  latest = 0;
  readonly latestByStream: Float64Array = new Float64Array(STREAMS_MAX);
  /** Why the last socket has failed, or `null` if none has since it was last established. */
  problem: string | null = null;
  readonly #loop: DataLoop;
  readonly #channel: ReceiptChannel;
  readonly #listener: SubscriptionListener;
  readonly #options: SubscriptionOptions;
  #transport: Transport | null = null;
  /** The process whose receipts count. See `NeededReplica`. */
  #expectedRunId = '';
  /** The replies of the handshake so far. It is over once this has `#handshakeLength` entries. */
  #replies: string[] = [];
  #handshakeLength = Infinity;
  /** The run ID of the process that has accepted the subscription, or `null` while there is none. */
  #runId: string | null = null;
  /** The beginning of the next frame. */
  #rest = EMPTY;
  #failureCount = 0;
  /** These are in `DataLoop.runningMs`. `#overdueSinceMs` is reset by every byte that arrives. */
  #retryAtMs = 0;
  #overdueSinceMs = Infinity;

  constructor(
    loop: DataLoop,
    address: NodeAddress,
    channel: ReceiptChannel,
    listener: SubscriptionListener,
    options: SubscriptionOptions,
  ) {
    this.address = address;
    this.#loop = loop;
    this.#channel = channel;
    this.#listener = listener;
    this.#options = options;
  }

  /** Discards the receipts of any other process. */
  expectRun(runId: string): void {
    this.#expectedRunId = runId;
    if (this.#runId !== null && this.#runId !== runId) this.close();
  }

  /** Connects, unless it is connected or has failed too recently. */
  open(): void {
    if (this.#transport !== null || this.#loop.runningMs < this.#retryAtMs) return;
    const { servers, connectTimeoutMs } = this.#options;
    const target = servers.getRemoteTarget(this.address, connectTimeoutMs);
    this.#transport = this.#loop.connect(target, this);
  }

  /** Called again and again while receipts are overdue. */
  checkSilence(): void {
    if (this.#transport === null) return;
    const nowMs = this.#loop.runningMs;
    this.#overdueSinceMs = Math.min(this.#overdueSinceMs, nowMs);
    if (nowMs - this.#overdueSinceMs >= SILENT_MS) this.#fail('no receipt has arrived in time');
  }

  close(): void {
    this.#transport?.destroy();
    this.#transport = null;
    this.#replies = [];
    this.#runId = null;
    this.#rest = EMPTY;
    this.#overdueSinceMs = Infinity;
    this.latest = 0;
    this.latestByStream.fill(0);
  }

  // Cold path: once per connection.
  /** Sends the whole handshake at once. `#endHandshake` reads its last three replies. */
  onConnect(transport: Transport): void {
    if (this.#transport !== transport) return;
    const login = this.#options.servers.credentials;
    const user = typeof login?.username === 'string' ? [login.username] : [];
    const commands = [
      ...(login === null ? [] : [['AUTH', ...user, login.password]]),
      ['CLIENT', 'NO-EVICT', 'ON'],
      ['INFO', 'server'],
      ['SSUBSCRIBE', this.#channel.name],
      ['SUBSCRIBE', this.#channel.name],
    ];
    this.#handshakeLength = commands.length;
    transport.write(Buffer.concat(commands.map((command) => encodeCommand(command))));
  }

  onBytes(buffer: Buffer, length: number): void {
    this.#overdueSinceMs = Infinity;
    const isContinued = this.#rest.length > 0;
    const bytes = isContinued ? Buffer.concat([this.#rest, buffer.subarray(0, length)]) : buffer;
    const size = isContinued ? bytes.length : length;
    let start = 0;
    for (let end = 0; start < size; start = end) {
      end = scanReply(bytes, start, size);
      if (end === MALFORMED || (end < 0 && size - start > FRAME_BYTES_MAX))
        return this.#fail('the reply is not that of a Redis server');
      if (end < 0) break;
      if (this.#channel.isReceipt(bytes, start, end)) this.#record(bytes, end);
      else if (this.#runId === null) this.#addReply(bytes.toString('latin1', start, end));
      if (this.#transport === null) return;
    }
    this.#rest = start === size ? EMPTY : Buffer.from(bytes.subarray(start, size));
    if (this.latest > 0) this.#listener.onReceipts();
  }

  onDrain(): void {
    // Nothing waits, because only the handshake is written.
  }

  onEnd(): void {
    this.onClose(null);
  }

  onClose(error: Error | null): void {
    // A server at `maxclients` or in protected mode says so before it closes.
    const reason = this.#runId === null ? findError(this.#replies.slice(0, 1)) : undefined;
    this.#fail(reason ?? error?.message ?? 'the server has closed the connection');
  }

  #record(bytes: Buffer, end: number): void {
    if (this.#runId === null) return;
    const number = readNumber(bytes, end);
    this.latestByStream[readStream(bytes, end)] = number;
    if (number > this.latest) this.latest = number;
  }

  #addReply(reply: string): void {
    if (this.#replies.push(reply) === this.#handshakeLength) this.#endHandshake();
  }

  // Cold path: once per connection.
  /** Accepts only the expected process. The address could also lead to another replica, or to the master itself. */
  #endHandshake(): void {
    const [server = '', ...subscriptions] = this.#replies.slice(-3);
    const runId = findInfoField(server, 'run_id');
    if (runId === undefined) return this.#fail(findError([server]) ?? 'the server has no run_id');
    if (subscriptions.every(isError)) return this.#fail(findError(subscriptions.toReversed())!);
    if (runId !== this.#expectedRunId)
      return this.#fail("the address leads to another process than the replica's");
    this.#runId = runId;
    this.#failureCount = 0;
    this.problem = null;
    this.#listener.onSubscribed();
  }

  #fail(reason: string): void {
    this.close();
    this.problem = reason;
    const delayMs = Math.min(this.#failureCount++ * RETRY_STEP_MS, RETRY_MS_MAX);
    this.#retryAtMs = this.#loop.runningMs + delayMs;
  }
}

function isError(reply: string): boolean {
  return reply.startsWith('-');
}

function findError(replies: readonly string[]): string | undefined {
  const error = replies.find(isError);
  return error && omitEchoedArguments(error.slice(1).trimEnd());
}
