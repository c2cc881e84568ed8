import type { Buffer } from 'node:buffer';
import { encodeCommand, MALFORMED } from '@undermoon/resp';
import { PushFrames } from '../../backend/push-frames.ts';
import { BackendGreeting } from '../../backend/backend-greeting.ts';
import { type BackendOptions, connectTargetOf } from '../../backend/backend-connection.ts';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import type { ConnectHandler, Transport } from '../../sockets/transport.ts';

const MONITOR = encodeCommand(['MONITOR']);
const NAMED = ['CLIENT', 'SETNAME', 'undermoon-monitor'];
/** How a line about a call begins: with the time and the database. */
const OF_SCRIPT = /^\+[\d.]+ \[\d+ lua\] /;
const HEAD_BYTES = 48;

export interface ScriptCallsOptions {
  readonly server: BackendOptions;
  /** No line may be longer. */
  readonly lineBytesMax: number;
  /** Gets a line of MONITOR for each command that a script calls. */
  readonly onLine: (line: Buffer) => void;
}

/** What scripts call at one server, from its MONITOR: the proxy only sees the scripts themselves. */
export class ScriptCalls implements ConnectHandler {
  /** Whether the server has answered MONITOR. */
  isOn = false;
  /** When the connection was lost, by the clock of the event loop. Null: it was not. */
  lostMs: number | null = null;
  readonly #options: ScriptCallsOptions;
  readonly #loop: DataLoop;
  readonly #transport: Transport;
  readonly #greeting: BackendGreeting;
  readonly #lines: PushFrames;

  constructor(loop: DataLoop, options: ScriptCallsOptions) {
    this.#options = options;
    this.#loop = loop;
    this.#greeting = new BackendGreeting(2, options.server.logins(), NAMED, true);
    this.#lines = new PushFrames(options.lineBytesMax, (line) => this.#onLine(line));
    this.#transport = loop.transports.connect(connectTargetOf(options.server), this);
  }

  end(): void {
    this.#transport.destroy();
  }

  onConnect(transport: Transport): void {
    transport.write(this.#greeting.bytes);
  }

  onBytes(buffer: Buffer, length: number): void {
    if (!this.#greeting.isDone) {
      const isAccepted = this.#greeting.accept(buffer.subarray(0, length));
      if (!isAccepted) this.#fail();
      else if (this.#greeting.isDone) this.#transport.write(MONITOR);
      return;
    }
    for (let at = 0; at < length && at !== MALFORMED;) {
      at = this.#lines.feed(buffer, at, length);
      if (at === MALFORMED) this.#fail();
    }
  }

  onDrain(): void {
    // Only small commands are written.
  }

  onEnd(): void {
    this.#fail();
  }

  onClose(): void {
    this.lostMs = this.#loop.nowMs;
  }

  #fail(): void {
    this.#transport.destroy();
    this.onClose();
  }

  #onLine(line: Buffer): void {
    if (this.isOn && OF_SCRIPT.test(line.toString('latin1', 0, HEAD_BYTES))) {
      this.#options.onLine(line);
    }
    this.isOn = true;
  }
}
