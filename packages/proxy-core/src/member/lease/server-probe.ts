import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import type { ControlFailure, RedisControlClient } from '@undermoon/resp/node';
import { parseReading, type ServerReading } from './server-sample.ts';
import type { Connector, ControlClientOptions } from '../../sockets/connector.ts';

export interface ServerProbeOptions extends ControlClientOptions {
  /** Called when the server turns a connection away. */
  readonly onUnreachable: (reason: string) => void;
}

const FIRST_SAMPLE = encodeSections(['server', 'replication', 'persistence']);
/** A connection leads to one process, so its run ID is read only once. */
const LATER_SAMPLE = encodeSections(['replication', 'persistence']);

/** The numbers that change by themselves, or with the pings of a master. */
const DRIFTING_FIELDS = /(?:lag|seconds_ago|offset|histlen)[:=]\d+/g;

/** Servers before Redis 7 accept only one section per command. */
function encodeSections(names: readonly string[]): { bytes: Buffer; count: number } {
  const commands = names.map((name) => encodeCommand(['INFO', name]));
  return { bytes: Buffer.concat(commands), count: commands.length };
}

/** A server that is `silent` may only be busy, with a full accept queue. */
export type ConnectFailure = 'refused' | 'silent' | 'failed';

export function classifyConnectFailure(code: ControlFailure): ConnectFailure {
  if (code === 'CONNECT_REFUSED') return 'refused';
  return code === 'CONNECT_TIMEOUT' || code === 'COMMAND_TIMEOUT' ? 'silent' : 'failed';
}

/** Samples a local server over a connection of its own, so that no other control traffic delays a lease. */
export class ServerProbe {
  /** True if the last attempt to connect was refused, as it is once the process has ended. */
  isRefused = false;
  /** The text of the last sample, or `null` if that failed. */
  #text: string | null = null;
  readonly #client: RedisControlClient;
  readonly #onUnreachable: (reason: string) => void;
  /** Stands in for the run ID of a server that reports none, since any new connection may lead to a new process. */
  #connectionId = randomBytes(20).toString('hex');
  /** Identifies the connected server process. `null` until it has been sampled on this connection. */
  #runId: string | null = null;

  constructor(servers: Connector, options: ServerProbeOptions) {
    this.#onUnreachable = options.onUnreachable;
    const onDown = (): void => {
      const wasSampled = this.#runId !== null;
      this.#runId = null;
      this.#connectionId = randomBytes(20).toString('hex');
      // Otherwise a port that accepts connections and closes them would be sampled in a tight loop.
      if (wasSampled) options.onDown?.();
    };
    // `isOwnServer` prefers the server's Unix socket.
    this.#client = servers.createClient({ ...options, onDown, isOwnServer: true });
  }

  /** The run ID in the last sample on the current connection, or `null` if there is none. */
  get runId(): string | null {
    return this.#runId;
  }

  /**
   * Changes with every write, and with the state of replication and persistence. `null` if the sample cannot show that.
   */
  get fingerprint(): string | null {
    if (!this.#text?.includes('rdb_changes_since_last_save:')) return null;
    return this.#text.replaceAll(DRIFTING_FIELDS, '');
  }

  /** Resolves to `null` if the server is unreachable, busy or a master that is loading. Never rejects. */
  async read(): Promise<ServerReading | null> {
    const client = this.#client;
    // `null` if the connection of the last sample is still open.
    const opened = client.isConnected && this.#runId !== null ? null : await client.connect();
    this.isRefused = opened?.ok === false && opened.code === 'CONNECT_REFUSED';
    if (opened?.ok === false) {
      // A server that rejects the password is alive, and a silent one may only be busy.
      if (opened.code !== 'AUTH_REFUSED' && classifyConnectFailure(opened.code) !== 'silent')
        this.#onUnreachable(opened.message);
      return null;
    }
    const runId = this.#runId;
    const { bytes, count } = runId === null ? FIRST_SAMPLE : LATER_SAMPLE;
    const replies = await client.requestAll(bytes, count);
    const texts = replies.map((reply) => (reply.ok ? getReplyText(reply.value) : null));
    this.#text = texts.includes(null) || !client.isConnected ? null : texts.join('\n');
    if (this.#text === null) return null;
    const reading = parseReading(this.#text, runId ?? this.#connectionId);
    this.#runId = reading?.runId ?? this.#runId;
    return reading;
  }

  stop(): void {
    this.#client.destroy();
  }
}
