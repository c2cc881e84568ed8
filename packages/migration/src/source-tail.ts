import { hostOf, portOf } from '@undermoon/cluster-meta';
import {
  openReplicationStream,
  ReplicationError,
  type ReplicatedCommand,
  type ReplicationPosition,
  type ReplicationStream,
  type ReplicationStreamOptions,
} from '@undermoon/replication-stream';
import { accept, refuse, type Clock, type Outcome } from '@undermoon/runtime';
import type { CopyFault } from './copy-types.ts';
import type { CopyServer } from './server-link.ts';

/** Prefix of the channels used to mark a position in a server's replication stream. Clients must never see them. */
export const MARK_CHANNEL_PREFIX = '__undermoon_';

export interface TailOptions {
  readonly server: CopyServer;
  /** It names the channel of its mark, see `open`. */
  readonly name: string;
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  /** For how long the handshake is retried while the source replies BUSY or LOADING. */
  readonly busyTimeoutMs: number;
  readonly onCommand: (command: ReplicatedCommand) => void;
  /** The stream has ended, and cannot go on from the same place. */
  readonly onLost: (reason: string) => void;
}

const BACKLOG_ATTEMPTS_MAX = 100;
const BACKLOG_RETRY_MS = 20;
const RESUMES_MAX = 20;
const RESUME_RETRY_MS = 100;
const PASSING = new Set<ReplicationError['code']>([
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

/** Receives every write of the source from now on. To the source it is a replica that never acknowledges anything. */
export class SourceTail {
  readonly #options: TailOptions;
  #stream: ReplicationStream | null = null;
  /** The id of the source's replication history. */
  #history = '';
  #isClosed = false;
  #isPaused = true;
  /** Everything before this mark is ignored. */
  #mark: Mark | null = null;
  /** The database that the stream is about; -1: it is not known yet. */
  #database = -1;

  constructor(options: TailOptions) {
    this.#options = options;
  }

  /**
   * Connects. Resolves with the offset after which commands will come. They only come after `resume`.
   *
   * A stream that is joined does not say which database it is about. So `publish` sends a message to a channel, over a connection that
   * uses the first database: behind that message the stream is about the first one, unless it says
   * otherwise. Null: the source has no other.
   */
  async open(publish: ((channel: string) => void) | null): Promise<Outcome<number, CopyFault>> {
    const helper = new BacklogMaker(this.#streamOptions());
    try {
      for (let attempt = 1; ; attempt++) {
        const result = await this.#attach('now');
        if (typeof result === 'number') {
          return accept(publish === null ? result : await this.#awaitMark(publish));
        }
        if (result.code !== 'NO_BACKLOG' || attempt === BACKLOG_ATTEMPTS_MAX || this.#isClosed) {
          const code = PASSING.has(result.code) ? 'SOURCE_LOST' : 'SOURCE_REFUSED';
          return refuse(code, `the source's stream: ${result.message}`);
        }
        helper.start();
        await new Promise<void>((resolve) => this.#options.clock.after(BACKLOG_RETRY_MS, resolve));
      }
    } finally {
      helper.stop();
    }
  }

  /** Another tail, paused, with the writes after this one. It is lost if the source does not have them any more. */
  branch({ offset, database }: ReplicatedCommand, options: TailOptions): SourceTail {
    const tail = new SourceTail(options);
    tail.#database = database;
    const message = 'this copy fell too far behind the others';
    void tail.#goOn(this.#history, offset, { code: 'CONNECTION_LOST', message });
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
      await new Promise<void>((resolve) => clock.after(RESUME_RETRY_MS, resolve));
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
      this.#history = id;
      if (this.#isClosed) stream.destroy();
      void stream.ended.then((reason) => this.#goOn(id, stream.offset, reason));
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

  /** Looks for the mark. Everything before it was executed before any key is read. */
  #seek(command: ReplicatedCommand, { channel, resolve }: Mark): void {
    if (command.kind !== 'write' || command.word(1).toString() !== channel) return;
    this.#mark = null;
    this.pause();
    resolve(command.offset);
  }

  /**
   * The connection broke. The source keeps its latest writes for a while, so the stream may go on from the same
   * place.
   */
  async #goOn(
    id: string,
    offset: number,
    reason: Pick<ReplicationError, 'code' | 'message'>,
  ): Promise<void> {
    const { clock, onLost } = this.#options;
    const position = { id, offset, database: this.#database };
    for (let attempt = 1; !this.#isClosed && PASSING.has(reason.code); attempt++) {
      const result = await this.#attach(position);
      if (typeof result === 'number') {
        if (!this.#isPaused) this.#stream?.resume();
        return;
      }
      if (attempt === RESUMES_MAX || ['HISTORY_LOST', 'BUSY', 'LOADING'].includes(result.code))
        break;
      await new Promise<void>((resolve) => clock.after(RESUME_RETRY_MS, resolve));
    }
    if (!this.#isClosed) onLost(`the source's stream: ${reason.message}`);
  }

  #streamOptions(): ReplicationStreamOptions {
    const { server, connectTimeoutMs } = this.#options;
    const { address, socketPath, tls, credentials } = server;
    const { username, password } = credentials ?? {};
    return {
      ...(socketPath ? { path: socketPath } : { host: hostOf(address), port: portOf(address) }),
      ...(tls ? { tls } : {}),
      ...(password === undefined ? {} : { password }),
      ...(username ? { username } : {}),
      connectTimeoutMs,
    };
  }
}

/**
 * A server only keeps its latest writes after a first replica has asked for its data. This connects as a replica for
 * that purpose, and leaves before much data was saved.
 */
class BacklogMaker {
  readonly #options: ReplicationStreamOptions;
  #stream: ReplicationStream | null = null;

  constructor(options: ReplicationStreamOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#stream !== null) return;
    this.#stream = openReplicationStream(this.#options);
    // A busy server rejects it, so the next call has to try again.
    this.#stream.started.catch(({ code }: ReplicationError) => {
      if (code === 'BUSY') this.#stream = null;
    });
  }

  stop(): void {
    this.#stream?.destroy();
  }
}
