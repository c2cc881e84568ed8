import { getAddressHost, getAddressPort, MARK_CHANNEL_PREFIX } from '@undermoon/cluster-meta';
import {
  openReplicationStream,
  ReplicationError,
  type ReplicatedCommand,
  type ReplicationPosition,
  type ReplicationStream,
  type ReplicationStreamOptions,
} from '@undermoon/replication-stream';
import { err, ok, type Outcome, sleep } from '@undermoon/runtime';
import type { TransferErrorCode } from '../transfer-types.ts';
import type { LinkOptions } from '../protocol/server-link.ts';

export interface TailOptions extends Pick<LinkOptions, 'server' | 'clock' | 'connectTimeoutMs'> {
  /** Suffix of the marker channel; see `open`. */
  readonly name: string;
  /** Time for which the handshake is retried while the source replies BUSY or LOADING. */
  readonly busyTimeoutMs: number;
  readonly onCommand: (command: ReplicatedCommand) => void;
  /** Called when the stream has ended and cannot be resumed. */
  readonly onLost: (reason: string) => void;
}

const BACKLOG_ATTEMPTS_MAX = 100;
const BACKLOG_RETRY_MS = 20;
const RESUMES_MAX = 20;
const RESUME_RETRY_MS = 100;
const TRANSIENT_CODES = new Set<ReplicationError['code']>([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'TIMED_OUT',
  'BUSY',
  'LOADING',
  'HISTORY_LOST',
]);

interface Mark {
  readonly channel: string;
  readonly resolve: (offset: number) => void;
}

/** Follows the source's replication stream from the current offset, as a replica that never acknowledges. */
export class SourceTail {
  /** The database of the commands that precede the stream's first SELECT. Valid after `open`. */
  initialDatabase = 0;
  readonly #options: TailOptions;
  #stream: ReplicationStream | null = null;
  /** The source's replication ID. */
  #replicationId = '';
  #isClosed = false;
  #isPaused = true;
  /** Commands before this marker are ignored. */
  #mark: Mark | null = null;
  /** The currently selected database, or -1 if unknown. */
  #database = -1;

  constructor(options: TailOptions) {
    this.#options = options;
  }

  /**
   * Connects and resolves with the start offset. Commands are delivered only after `resume`.
   *
   * A partial resync does not reveal the selected database. `publish` therefore sends a marker whose message is the database of
   * its connection: after the marker, the stream is in that database until the next SELECT. Pass `null` if the source
   * has only one database.
   */
  async open(
    publish: ((channel: string) => void) | null,
  ): Promise<Outcome<number, TransferErrorCode>> {
    const helper = new BacklogInitializer(this.#streamOptions());
    try {
      for (let attempt = 1; ; attempt++) {
        // A request can create the backlog and then fail, so look once more after a failure.
        const isLastAttempt = attempt === BACKLOG_ATTEMPTS_MAX || helper.hasFailed;
        const result = await this.#attach('now');
        if (typeof result === 'number') {
          // The marker never arrives if the tail is closed meanwhile.
          helper.stop();
          return ok(publish === null ? result : await this.#awaitMark(publish));
        }
        if (result.code !== 'NO_BACKLOG' || isLastAttempt || this.#isClosed) {
          const code = TRANSIENT_CODES.has(result.code) ? 'SOURCE_LOST' : 'SOURCE_REFUSED';
          return err(code, `replication stream error: ${result.message}`);
        }
        helper.start();
        await sleep(this.#options.clock, BACKLOG_RETRY_MS);
      }
    } finally {
      helper.stop();
    }
  }

  /**
   * Opens a second, paused stream that starts after this command. It fails if the backlog no longer covers that
   * offset.
   */
  branch({ offset, database }: ReplicatedCommand, options: TailOptions): SourceTail {
    const tail = new SourceTail(options);
    tail.#database = database;
    const message = 'the transfer fell too far behind the shared stream';
    void tail.#reconnect(this.#replicationId, offset, { code: 'CONNECTION_LOST', message });
    return tail;
  }

  pause(): void {
    this.#isPaused = true;
    this.#stream?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#stream?.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#stream?.destroy();
  }

  async #attach(from: 'now' | ReplicationPosition): Promise<number | ReplicationError> {
    const { clock, busyTimeoutMs } = this.#options;
    const retryUntil = clock.monotonicMs() + busyTimeoutMs;
    for (;;) {
      const result = await this.#attachOnce(from);
      if (typeof result === 'number' || !['BUSY', 'LOADING'].includes(result.code)) return result;
      await sleep(clock, RESUME_RETRY_MS);
      if (this.#isClosed || clock.monotonicMs() >= retryUntil) return result;
    }
  }

  async #attachOnce(from: 'now' | ReplicationPosition): Promise<number | ReplicationError> {
    const onStart = (): void => stream.pause();
    const onCommand = (command: ReplicatedCommand): void => {
      this.#database = command.database;
      if (this.#mark === null) this.#options.onCommand(command);
      else this.#seek(command, this.#mark);
    };
    const options = { ...this.#streamOptions(), onStart, onCommand };
    const stream: ReplicationStream = openReplicationStream({
      ...options,
      from,
      acceptSnapshot: false,
    });
    this.#stream = stream;
    try {
      const { id, offset } = await stream.started;
      this.#replicationId = id;
      if (this.#isClosed) stream.destroy();
      void stream.ended.then((reason) => this.#reconnect(id, stream.offset, reason));
      return offset;
    } catch (error) {
      if (error instanceof ReplicationError) return error;
      throw error;
    }
  }

  #awaitMark(publish: (channel: string) => void): Promise<number> {
    const channel = `${MARK_CHANNEL_PREFIX}${this.#options.name}`;
    publish(channel);
    return new Promise((resolve) => {
      this.#mark = { channel, resolve };
      this.resume();
    });
  }

  /** Skips commands up to the marker. They were all executed before the scan starts. */
  #seek(command: ReplicatedCommand, { channel, resolve }: Mark): void {
    if (command.kind !== 'write' || command.arg(1).toString() !== channel) return;
    this.#mark = null;
    this.initialDatabase = Number(command.arg(2).toString());
    this.pause();
    resolve(command.offset);
  }

  /** Tries to resume from the same offset with a partial resync after the connection was lost. */
  async #reconnect(
    id: string,
    offset: number,
    reason: Pick<ReplicationError, 'code' | 'message'>,
  ): Promise<void> {
    const { clock, onLost } = this.#options;
    const position = { id, offset, database: this.#database };
    for (let attempt = 1; !this.#isClosed && TRANSIENT_CODES.has(reason.code); attempt++) {
      const result = await this.#attach(position);
      if (typeof result === 'number') {
        if (!this.#isPaused) this.#stream?.resume();
        return;
      }
      if (attempt === RESUMES_MAX || ['HISTORY_LOST', 'BUSY', 'LOADING'].includes(result.code))
        break;
      await sleep(clock, RESUME_RETRY_MS);
    }
    if (!this.#isClosed) onLost(`replication stream error: ${reason.message}`);
  }

  #streamOptions(): ReplicationStreamOptions {
    const { server, connectTimeoutMs } = this.#options;
    const { address, socketPath, tls, credentials } = server;
    const { username, password } = credentials ?? {};
    return {
      ...(socketPath
        ? { path: socketPath }
        : { host: getAddressHost(address), port: getAddressPort(address) }),
      ...(tls ? { tls } : {}),
      ...(password === undefined ? {} : { password }),
      ...(username ? { username } : {}),
      connectTimeoutMs,
    };
  }
}

/**
 * Makes the source create its replication backlog, which exists only after a replica has requested a sync.
 * Disconnects before much of the snapshot has been written.
 */
class BacklogInitializer {
  /** The request has failed and is not repeated, for example because the source does not allow PSYNC. */
  hasFailed = false;
  readonly #options: ReplicationStreamOptions;
  #stream: ReplicationStream | null = null;

  constructor(options: ReplicationStreamOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#stream !== null) return;
    this.#stream = openReplicationStream(this.#options);
    // A busy server rejects the request, so let the next call retry.
    this.#stream.started.catch(({ code }: ReplicationError) => {
      if (code === 'BUSY') this.#stream = null;
      else this.hasFailed = true;
    });
  }

  stop(): void {
    this.#stream?.destroy();
  }
}
