// The connection to a local replica that carries both its reads and its notices. It uses RESP3, so the server delivers
// each notice before any reply that could show the write.
//
// It also turns tracking on without tracking any key. The server then reports a flush, and with it a full sync, in which
// notices are lost.
import { Buffer } from 'node:buffer';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand, MALFORMED, scanReply } from '@undermoon/resp';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import { ALL_KEYS, HASH_BYTES, NOTICE_CHANNEL } from '../../protocol/notice.ts';
import type { Connector } from '../../sockets/connector.ts';
import type { ConnectHandler, Transport } from '../../sockets/transport.ts';

const PUSH_MARKER = 0x3e;
const LF = 0x0a;
const MINUS = 0x2d;
/** A larger reply ends the connection, and its read is repeated at the master. */
const FRAME_BYTES_MAX = 1_048_576;
const EMPTY: Buffer = Buffer.alloc(0);
/** A notice up to the length of its payload. */
const NOTICE_HEAD = Buffer.from(
  `>3\r\n$8\r\nsmessage\r\n$${NOTICE_CHANNEL.length}\r\n${NOTICE_CHANNEL}\r\n$`,
);

export interface CopyOptions {
  readonly servers: Connector;
  readonly connectTimeoutMs: number;
}

export interface CopyListener {
  onReady(runId: string): void;
  onNotice(hash: number): void;
  /** The bytes are valid only during the call. */
  onReply(bytes: Buffer, start: number, end: number): void;
  /** Called before and after the frames of one read from the socket. */
  beforeFrames(): void;
  afterFrames(): void;
  /** Called once. `isTooLarge` blames the next reply. */
  onLost(reason: string, isTooLarge: boolean): void;
}

/** One socket. It never reconnects. */
export class CopyConnection implements ConnectHandler {
  readonly #listener: CopyListener;
  readonly #options: CopyOptions;
  #transport: Transport | null;
  /** The number of replies of the handshake that are still due. The last is that to INFO. */
  #handshakeCount = Infinity;
  /** The beginning of the next frame. */
  #rest = EMPTY;

  constructor(loop: DataLoop, address: NodeAddress, listener: CopyListener, options: CopyOptions) {
    this.#listener = listener;
    this.#options = options;
    const target = options.servers.getTarget(address, options.connectTimeoutMs);
    this.#transport = loop.connect(target, this);
  }

  /** The bytes must not be modified afterwards. */
  write(bytes: Buffer): void {
    this.#transport?.write(bytes);
  }

  close(reason: string, isTooLarge = false): void {
    const transport = this.#transport;
    if (transport === null) return;
    this.#transport = null;
    transport.destroy();
    this.#listener.onLost(reason, isTooLarge);
  }

  // Cold path: once per connection.
  onConnect(transport: Transport): void {
    if (this.#transport !== transport) return;
    const login = this.#options.servers.credentials;
    const commands = [
      ['HELLO', '3', ...(login ? ['AUTH', login.username ?? 'default', login.password] : [])],
      ['CLIENT', 'TRACKING', 'ON', 'OPTIN'],
      ['SSUBSCRIBE', NOTICE_CHANNEL],
      ['INFO', 'server'],
    ];
    // SSUBSCRIBE replies with a push, or else with an error.
    this.#handshakeCount = commands.length - 1;
    transport.write(Buffer.concat(commands.map((command) => encodeCommand(command))));
  }

  onBytes(buffer: Buffer, length: number): void {
    const isContinued = this.#rest.length > 0;
    const bytes = isContinued ? Buffer.concat([this.#rest, buffer.subarray(0, length)]) : buffer;
    const size = isContinued ? bytes.length : length;
    let start = 0;
    this.#listener.beforeFrames();
    for (let end = 0; start < size && this.#transport !== null; start = end) {
      end = scanReply(bytes, start, size);
      if (end === MALFORMED) this.close('the reply is not that of a Redis server');
      else if (end < 0 && size - start > FRAME_BYTES_MAX) this.close('a reply is too large', true);
      if (end < 0) break;
      if (bytes[start] === PUSH_MARKER) this.#onPush(bytes, start, end);
      else if (this.#handshakeCount === 0) this.#listener.onReply(bytes, start, end);
      else this.#onHandshake(bytes, start, end);
    }
    this.#rest = start === size ? EMPTY : Buffer.from(bytes.subarray(start, size));
    this.#listener.afterFrames();
  }

  onDrain(): void {
    // The clients' pipeline windows bound what is written.
  }

  onEnd(): void {
    this.onClose(null);
  }

  onClose(error: Error | null): void {
    this.close(error?.message ?? 'the server has closed the connection');
  }

  #onPush(bytes: Buffer, start: number, end: number): void {
    const headEnd = start + NOTICE_HEAD.length;
    if (headEnd > end || NOTICE_HEAD.compare(bytes, start, headEnd) !== 0)
      return this.#listener.onNotice(ALL_KEYS);
    for (let at = bytes.indexOf(LF, headEnd) + 1; at + HASH_BYTES <= end - 2; at += HASH_BYTES)
      this.#listener.onNotice(bytes.readInt32LE(at));
  }

  // Cold path: once per connection.
  #onHandshake(bytes: Buffer, start: number, end: number): void {
    const text = bytes.toString('latin1', start, end);
    if (bytes[start] === MINUS)
      return this.close(`the server has replied ${text.split(' ', 1)[0]}`);
    if (--this.#handshakeCount > 0) return;
    const runId = findInfoField(text, 'run_id');
    if (runId === undefined) this.close('the server has no run_id');
    else this.#listener.onReady(runId);
  }
}
