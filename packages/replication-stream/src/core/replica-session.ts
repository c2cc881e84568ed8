import { encodeCommand, INCOMPLETE, scanReply } from '@undermoon/resp';
import { corruptSnapshot, ReplicationError } from './errors.ts';
import { CommandReader } from './command-reader.ts';
import {
  parseCurrentPosition,
  buildHandshake,
  parseFrame,
  parseStart,
  buildPsync,
  parseErrorReply,
  type ReplicationPosition,
  type ReplicationStart,
  type SnapshotFrame,
} from './handshake.ts';
import { InputBuffer } from './input-buffer.ts';
import { RdbReader } from './rdb-reader.ts';
import type { SessionOptions } from './session-options.ts';

/** The largest handshake reply is INFO replication, which grows with the number of replicas. */
const REPLY_BYTES_MAX = 1024 * 1024;
const LINE_BYTES_MAX = 4096;
const MISPLACED_END = 'it does not end at the announced position';
const LF = 10;
const MINUS = 45;

/**
 * The phases of a session:
 *
 *     handshake ─► start ─┬─► frame ─► snapshot ─► mark ─┬─► commands
 *     (replies)   (PSYNC  │  ($ line)          (diskless) │
 *                  reply) └───────── +CONTINUE ───────────┘
 */
type Phase = 'handshake' | 'start' | 'frame' | 'snapshot' | 'mark' | 'commands';

/**
 * The replica side of the replication protocol, without I/O. The owner appends bytes to `input` and calls `read`,
 * which invokes the handlers. Outgoing data goes through `send`.
 */
export class ReplicaSession {
  readonly input: InputBuffer;
  /** Set by the owner. No handler is called while it is true. */
  isPaused = false;
  /** Set once the server has accepted PSYNC. */
  start: ReplicationStart | null = null;
  /** The highest offset passed to `acknowledge`. */
  acknowledged = 0;

  readonly #options: SessionOptions;
  readonly #send: (bytes: Uint8Array) => void;
  /** One entry per pending handshake reply, which is true if an error reply is acceptable. */
  readonly #pendingReplies: boolean[] = [];
  readonly #snapshot: RdbReader;
  #phase: Phase = 'handshake';
  #requested: ReplicationPosition | null = null;
  #frame: SnapshotFrame = { length: 0 };
  #commands: CommandReader | null = null;

  constructor(
    options: SessionOptions,
    send: (bytes: Uint8Array) => void,
    input: InputBuffer = new InputBuffer(),
  ) {
    this.input = input;
    this.#options = options;
    this.#send = send;
    this.#snapshot = new RdbReader(this.input, {
      ...options.limits,
      acceptsParts: options.onPart !== undefined,
    });
  }

  /** Sends the handshake commands. */
  sendHandshake(): void {
    for (const { args, mayFail } of buildHandshake(this.#options)) {
      this.#pendingReplies.push(mayFail);
      this.#send(encodeCommand(args));
    }
  }

  /** True once the snapshot or the command stream has started to arrive. */
  get isStarted(): boolean {
    return this.#phase === 'snapshot' || this.#phase === 'mark' || this.#phase === 'commands';
  }

  /** The offset up to which commands have been delivered to the handler. */
  get offset(): number {
    return this.#commands?.offset ?? this.start?.offset ?? 0;
  }

  /**
   * Processes the buffered input until it runs out or the session is paused. Throws `ReplicationError` on protocol
   * errors.
   */
  read(): void {
    while (!this.isPaused && this.#readPhase());
    if (this.#phase === 'snapshot') this.#snapshot.flushChecksum();
  }

  /** Acknowledges everything up to `offset`. The acknowledged offset never decreases. */
  acknowledge(offset: number): void {
    this.acknowledged = Math.max(this.acknowledged, offset);
    if (this.#phase === 'commands') this.sendHeartbeat();
  }

  /** Sends the heartbeat that the server expects periodically. */
  sendHeartbeat(): void {
    if (this.#phase === 'commands') {
      const isReceived = this.#options.acknowledge === 'received';
      const offset = isReceived ? this.offset : this.acknowledged;
      this.#send(encodeCommand(['REPLCONF', 'ACK', `${offset}`]));
    } else if (this.isStarted) {
      // During the snapshot, a master accepts a blank line as a keep-alive, but not an ACK.
      this.#send(Uint8Array.of(LF));
    }
  }

  /** Returns false if more bytes are needed. */
  #readPhase(): boolean {
    switch (this.#phase) {
      case 'handshake':
        return this.#readReply();
      case 'start':
        return this.#readStart();
      case 'frame':
        return this.#readFrame();
      case 'snapshot':
      case 'commands':
        return this.#readData();
      case 'mark':
        return this.#readMark();
    }
  }

  #readData(): boolean {
    const { input } = this;
    const { start } = input;
    const hasMore = this.#phase === 'snapshot' ? this.#readSnapshot() : this.#readCommands();
    if (input.start > start) this.#options.onBytes?.(input.bytes.subarray(start, input.start));
    return hasMore;
  }

  #readReply(): boolean {
    const { bytes, start, end } = this.input;
    const stop = scanReply(bytes, start, end);
    if (stop === INCOMPLETE && end - start <= REPLY_BYTES_MAX) return false;
    if (stop < 0) throw new ReplicationError('MALFORMED', 'the server does not speak RESP');
    this.input.start = stop;
    const text = bytes.toString('latin1', start, stop);
    const mayFail = this.#pendingReplies.shift() ?? false;
    if (bytes[start] === MINUS && !mayFail) throw parseErrorReply(text.slice(1, -2));
    if (this.#pendingReplies.length > 0) return true;
    const { from } = this.#options;
    if (from !== 'snapshot') this.#requested = from === 'now' ? parseCurrentPosition(text) : from;
    this.#send(encodeCommand(buildPsync(this.#requested)));
    this.#phase = 'start';
    return true;
  }

  #readStart(): boolean {
    const line = this.#readLine();
    if (line === null) return false;
    const start = parseStart(line, this.#requested);
    if (start.isSnapshot && !this.#options.acceptSnapshot) {
      const reason = `the server cannot resume from offset ${this.#requested?.offset ?? 0}`;
      throw new ReplicationError('HISTORY_LOST', reason);
    }
    this.start = start;
    this.#phase = start.isSnapshot ? 'frame' : 'commands';
    if (!start.isSnapshot) this.#beginCommands(start);
    this.#options.onStart?.(start);
    return true;
  }

  #readFrame(): boolean {
    const line = this.#readLine();
    if (line === null) return false;
    this.#frame = parseFrame(line);
    this.#phase = 'snapshot';
    return true;
  }

  #readSnapshot(): boolean {
    const { onField, onDatabase, onFunction, onEntry, onPart } = this.#options;
    const snapshot = this.#snapshot;
    const { metadata } = snapshot;
    while (!this.isPaused) {
      switch (snapshot.next()) {
        case 'entry':
          onEntry?.(snapshot.entry);
          break;
        case 'part':
          onPart?.(snapshot.entry);
          break;
        case 'more':
          this.#checkSnapshotLength();
          return false;
        case 'field':
          onField?.(metadata.fieldName, metadata.fieldValue);
          break;
        case 'database':
          onDatabase?.(snapshot.entry.database, metadata.keyCount, metadata.expiringCount);
          break;
        case 'function':
          onFunction?.(metadata.library);
          break;
        case 'end':
          this.#phase = 'mark';
          return true;
      }
    }
    return false;
  }

  /**
   * Fails if a snapshot is still incomplete at its announced length, so that the commands after it are not parsed
   * as RDB.
   */
  #checkSnapshotLength(): void {
    if (!('length' in this.#frame)) return;
    const arrived = this.#snapshot.bytesRead + this.input.end - this.input.start;
    if (arrived >= this.#frame.length) throw corruptSnapshot(MISPLACED_END);
  }

  #readMark(): boolean {
    const { bytes, start, end } = this.input;
    if ('length' in this.#frame) {
      if (this.#snapshot.bytesRead !== this.#frame.length) throw corruptSnapshot(MISPLACED_END);
    } else {
      const { mark } = this.#frame;
      if (end - start < mark.length) return false;
      if (bytes.toString('latin1', start, start + mark.length) !== mark)
        throw corruptSnapshot(MISPLACED_END);
      this.input.start = start + mark.length;
    }
    this.#beginCommands({ offset: this.offset });
    this.#options.onSnapshotEnd?.();
    // After a diskless sync, the master starts streaming only when it receives the first ACK.
    this.sendHeartbeat();
    return true;
  }

  #beginCommands({
    offset,
    database = -1,
  }: Pick<ReplicationPosition, 'offset' | 'database'>): void {
    const { commandBytesMax } = this.#options.limits;
    this.#commands = new CommandReader(
      this.input,
      offset,
      database,
      commandBytesMax,
      this.#options.skipLargeCommands,
    );
    this.#phase = 'commands';
  }

  #readCommands(): boolean {
    const { onCommand, acknowledge } = this.#options;
    const commands = this.#commands;
    if (commands === null) return false;
    while (!this.isPaused && commands.next()) {
      const { command } = commands;
      onCommand?.(command);
      if (command.kind === 'getack' && acknowledge === 'received') this.sendHeartbeat();
    }
    return false;
  }

  /**
   * Returns the next line without its terminator, or `null`. Skips the blank keep-alive lines that masters send
   * first.
   */
  #readLine(): string | null {
    const { input } = this;
    const { bytes, end } = input;
    while (input.start < end && bytes[input.start] === LF) input.start++;
    const { start } = input;
    const stop = bytes.subarray(start, Math.min(end, start + LINE_BYTES_MAX)).indexOf(LF);
    if (stop < 0) {
      if (end - start < LINE_BYTES_MAX) return null;
      throw new ReplicationError('MALFORMED', 'the server sent an overlong line');
    }
    input.start = start + stop + 1;
    const line = bytes.toString('latin1', start, start + stop).replace(/\r$/, '');
    if (line.startsWith('-')) throw parseErrorReply(line.slice(1));
    return line;
  }
}
