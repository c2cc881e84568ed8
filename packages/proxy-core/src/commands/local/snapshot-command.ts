import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { BackendHandshake } from '../../backend/backend-handshake.ts';
import type { BackendOptions } from '../../backend/backend-options.ts';
import { getConnectTarget } from '../../backend/backend-endpoint.ts';
import { Backpressure } from '../../backend/backpressure.ts';
import { errorReply, REPLY_OK, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Blocking } from '../../request/client.ts';
import type { LocalClient, Client } from '../../request/context.ts';
import type { ConnectHandler, Transport } from '../../sockets/transport.ts';
import { DEFAULT_BINDING } from '../../protocol/binding.ts';

const SYNC = encodeCommand(['SYNC']);
/** Makes the server close the connection after the snapshot, so that it never counts as a replica. */
const SNAPSHOT_ONLY = ['REPLCONF', 'rdb-only', '1'];
const EMPTY = Buffer.alloc(0);
const NOT_ONE_SERVER =
  'ERR SYNC requires exactly one Redis server behind this port: send it to the cluster address ' +
  'of a proxy with one master, or to each master directly, or use "undermoon backup"';
const NO_REPLICA =
  "ERR this proxy only serves snapshots (SYNC), not a replication stream: replication is managed by the cluster's coordinator";
const ACCEPTED_OPTIONS: ReadonlySet<string> = new Set(['capa', 'rdb-only']);

/**
 * Handles the REPLCONF options that backup tools send before SYNC. They are accepted and ignored, since snapshots
 * use the format that every client supports.
 */
export function replconf(client: LocalClient, [, ...options]: readonly Buffer[]): void {
  const isAccepted = options.every(
    (name, i) => i % 2 === 1 || ACCEPTED_OPTIONS.has(String(name).toLowerCase()),
  );
  if (options.length % 2 === 1) client.reply(REPLY_SYNTAX);
  else client.reply(isAccepted ? REPLY_OK : errorReply(NO_REPLICA));
}

/** Handles SYNC by streaming an RDB snapshot of the port's single server, as `redis-cli --rdb` expects. */
export function sendSnapshot(client: Client): void {
  client.afterReplies(() => {
    const [server, ...others] = client.context.servers;
    // Only the address and login of a shared connection are used. A backend that redirects is another proxy or a Redis
    // Cluster node, and not supported.
    const options = server?.connection(2, 0, DEFAULT_BINDING).options;
    if (options === undefined || options.kind.redirects || others.length > 0) {
      client.reply(errorReply(NOT_ONE_SERVER));
    } else {
      client.deferReply();
      client.blocked = new SnapshotTunnel(client, options);
    }
  });
}

/** Relays a snapshot from one server to the client over a dedicated connection. */
class SnapshotTunnel implements ConnectHandler, Blocking {
  readonly #client: Client;
  readonly #transport: Transport;
  readonly #handshake: BackendHandshake;
  readonly #backpressure: Backpressure;
  /** True once SYNC has been sent. From then on, all bytes go to the client unparsed. */
  #isStreaming = false;

  constructor(client: Client, options: BackendOptions) {
    const { loop, clock } = client.context;
    this.#client = client;
    // RESP2. `true` tolerates a server that does not know the REPLCONF option.
    this.#handshake = new BackendHandshake(2, options.logins(), SNAPSHOT_ONLY, true);
    // The connection is not shared, so a slow client may stall it indefinitely.
    this.#backpressure = new Backpressure(clock, Infinity, () => this.#transport);
    this.#transport = loop.connect(getConnectTarget(options), this);
  }

  onConnect(transport: Transport): void {
    transport.write(this.#handshake.bytes);
  }

  onBytes(buffer: Buffer, length: number): void {
    const bytes = Buffer.from(buffer.subarray(0, length));
    if (this.#isStreaming) this.#client.passOn(bytes, this.#backpressure);
    else if (!this.#handshake.accept(bytes)) this.#fail(this.#handshake.failureReason);
    else if (this.#handshake.isDone) {
      this.#isStreaming = true;
      this.#transport.write(SYNC);
    }
  }

  onDrain(): void {
    // Nothing to resume: only small commands are written.
  }

  onEnd(): void {
    this.#transport.destroy();
    this.onClose();
  }

  onClose(): void {
    if (!this.#isStreaming) this.#fail('the Redis server is unreachable');
    else {
      this.#client.blocked = null;
      // The snapshot has already been passed on, so an empty reply completes the command. Then the client is closed.
      this.#client.endAfterReplies();
      this.#client.replyDeferred(EMPTY);
    }
  }

  /** CLIENT UNBLOCK cannot interrupt a snapshot. */
  unblock(_: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    callback(false);
  }

  cancel(): void {
    this.#transport.destroy();
  }

  #fail(reason: string): void {
    this.#transport.destroy();
    this.#client.blocked = null;
    this.#client.replyDeferred(errorReply(`ERR snapshot failed: ${reason}`));
  }
}
