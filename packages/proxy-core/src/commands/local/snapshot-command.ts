import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { BackendGreeting } from '../../backend/backend-greeting.ts';
import { type BackendOptions, connectTargetOf } from '../../backend/backend-connection.ts';
import { Backpressure } from '../../backend/backpressure.ts';
import { errorReply, REPLY_OK, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { AnsweredClient, Blocking, Client } from '../../request/proxy-context.ts';
import type { ConnectHandler, Transport } from '../../sockets/transport.ts';

const SYNC = encodeCommand(['SYNC']);
/** The server ends the connection after the snapshot, so it never counts this client as a replica. */
const SNAPSHOT_ONLY = ['REPLCONF', 'rdb-only', '1'];
const NOTHING = Buffer.alloc(0);
const NOT_ONE_SERVER =
  'ERR a snapshot is that of one Redis server, and there is not exactly one here: ask at the cluster address ' +
  'of each proxy, while each has one master';
const NO_REPLICA =
  "ERR this proxy sends snapshots (SYNC), and no stream of changes: replication is set up by the cluster's coordinator";
const PASSED_OPTIONS: ReadonlySet<string> = new Set(['capa', 'rdb-only']);

/** What backup tools say before SYNC. Snapshots are sent in the way that every client understands. */
export function replconf(client: AnsweredClient, [, ...options]: readonly Buffer[]): void {
  const isPassed = options.every(
    (name, i) => i % 2 === 1 || PASSED_OPTIONS.has(String(name).toLowerCase()),
  );
  if (options.length % 2 === 1) client.reply(REPLY_SYNTAX);
  else client.reply(isPassed ? REPLY_OK : errorReply(NO_REPLICA));
}

/** SYNC: sends all data of the server behind this port as an RDB file, as `redis-cli --rdb` wants it. */
export function sendSnapshot(client: Client): void {
  client.whenQuiet(() => {
    const [server, ...others] = client.context.servers;
    const options = server?.connection(2, 0).options;
    if (options === undefined || options.isPeer || others.length > 0) {
      client.reply(errorReply(NOT_ONE_SERVER));
    } else {
      client.deferReply();
      client.blocked = new SnapshotTunnel(client, options);
    }
  });
}

/** Passes on what one server sends over a connection of its own. */
class SnapshotTunnel implements ConnectHandler, Blocking {
  readonly #client: Client;
  readonly #transport: Transport;
  readonly #greeting: BackendGreeting;
  readonly #pace: Backpressure;
  #hasBegun = false;

  constructor(client: Client, options: BackendOptions) {
    const { loop, clock } = client.context;
    this.#client = client;
    this.#greeting = new BackendGreeting(2, options.logins(), SNAPSHOT_ONLY, true);
    // Nobody else waits for this connection, so the client may take its time.
    this.#pace = new Backpressure(clock, Infinity, () => this.#transport);
    this.#transport = loop.transports.connect(connectTargetOf(options), this);
  }

  onConnect(transport: Transport): void {
    transport.write(this.#greeting.bytes);
  }

  onBytes(buffer: Buffer, length: number): void {
    const bytes = Buffer.from(buffer.subarray(0, length));
    if (this.#hasBegun) this.#client.passOn(bytes, this.#pace);
    else if (!this.#greeting.accept(bytes)) this.#fail(this.#greeting.refusal);
    else if (this.#greeting.isDone) {
      this.#hasBegun = true;
      this.#transport.write(SYNC);
    }
  }

  onDrain(): void {
    // Only small commands are written.
  }

  onEnd(): void {
    this.onClose();
  }

  onClose(): void {
    if (!this.#hasBegun) this.#fail('the Redis server cannot be reached');
    else {
      this.#client.blocked = null;
      this.#client.endAfterReplies();
      this.#client.replyDeferred(NOTHING);
    }
  }

  unblock(_: 'TIMEOUT' | 'ERROR', take: (isEnded: boolean) => void): void {
    take(false);
  }

  cancel(): void {
    this.#transport.destroy();
  }

  #fail(reason: string): void {
    this.#transport.destroy();
    this.#client.blocked = null;
    this.#client.replyDeferred(errorReply(`ERR no snapshot: ${reason}`));
  }
}
