// One client connection of the Sentinel port. Socket events only schedule it; the work happens in `step`, which
// `SentinelServer` calls in turns. A view is a snapshot of the proxies that can be named as master or replica.
import { copyArgs } from '@undermoon/commands';
import {
  INCOMPLETE,
  isHttpCommand,
  MALFORMED,
  RequestScanner,
  RespWriter,
  splitInline,
  UNBALANCED_QUOTES_TEXT,
} from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import type { SentinelControl, SentinelView } from '../../control/sentinel-view.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { Transport, TransportHandler } from '../../sockets/transport.ts';
import { findCommand } from './allowed-commands.ts';
import { SubscriberWatch, writeEvents } from './sentinel-events.ts';
import { type SentinelCall, type SentinelContext, SentinelSession } from './sentinel-session.ts';

const COMMAND_BYTES_MAX = 4096;
const EMPTY: Buffer = Buffer.alloc(0);
const scanner = new RequestScanner({ arrayLengthMax: 64, bulkBytesMax: COMMAND_BYTES_MAX });

/** What a connection needs from its server. */
export interface SentinelHost extends SentinelContext, SentinelControl {
  /** Calls `step` when it is the connection's turn. */
  schedule(connection: SentinelConnection): void;
  forget(connection: SentinelConnection): void;
}

/** Runs one command at a time, and reads more input only when the client has read the replies. */
export class SentinelConnection implements TransportHandler {
  readonly session: SentinelSession;
  readonly #host: SentinelHost;
  readonly #transport: Transport;
  /** The bytes that have been received but not yet parsed. */
  #input = EMPTY;
  #hasInputEnded = false;
  /** Set while the current command waits for a view or for its login delay. */
  #cancelWait: CancelTimer | null = null;
  /** The rest of the current command, once it has waited. */
  #continuation: (() => void) | null = null;
  /** What the client has been told about the masters. `null` while it has no subscriptions. */
  #watch: SubscriberWatch | null = null;
  /** A view whose events have yet to be sent. */
  #newView: SentinelView | null = null;

  constructor(host: SentinelHost, id: number, open: (handler: TransportHandler) => Transport) {
    this.#host = host;
    this.#transport = open(this);
    this.session = new SentinelSession(host, id, this.#transport.peer);
  }

  get bufferedBytes(): number {
    return this.#input.length + this.#transport.queuedBytes;
  }

  onBytes(buffer: Buffer, length: number): void {
    if (this.session.isEnding) return;
    this.#input = Buffer.concat([this.#input, buffer.subarray(0, length)]);
    if (this.#input.length > COMMAND_BYTES_MAX) this.#transport.pause();
    this.#host.schedule(this);
  }

  onDrain(): void {
    this.#host.schedule(this);
  }

  onEnd(): void {
    this.#hasInputEnded = true;
    this.#host.schedule(this);
  }

  onClose(): void {
    this.session.isEnding = true;
    this.#cancelWait?.();
    this.#host.forget(this);
  }

  onView(view: SentinelView): void {
    if (this.#watch === null || this.#watch.view === view) return;
    this.#newView = view;
    this.#host.schedule(this);
  }

  destroy(): void {
    this.#transport.destroy();
    this.onClose();
  }

  /** Sends the pending events, or runs the next command. */
  step(): void {
    if (this.session.isEnding || this.#transport.queuedBytes > 0) return;
    const continuation = this.#continuation;
    if (this.#newView !== null) this.#announce(this.#newView);
    else if (continuation !== null) {
      this.#continuation = null;
      continuation();
    } else if (this.#cancelWait === null) this.#readCommand();
  }

  #readCommand(): void {
    const input = this.#input;
    const limit = Math.min(input.length, COMMAND_BYTES_MAX);
    const end = limit === 0 ? INCOMPLETE : scanner.scan(input, 0, limit);
    if (end === MALFORMED) return this.#end(scanner.errorText);
    if (end === INCOMPLETE) {
      if (limit === COMMAND_BYTES_MAX) return this.#end('Protocol error: command is too large');
      // Releases the rest of a large read.
      if (limit > 0) this.#input = Buffer.from(input);
      return this.#hasInputEnded ? this.#end() : this.#transport.resume();
    }
    const args = scanner.isInline ? splitInline(input, 0, end) : copyArgs(scanner, input);
    this.#input = end === input.length ? EMPTY : input.subarray(end);
    // An empty command is skipped. HTTP is dropped as in Redis, because a web page could send commands in its body.
    if (args === null) this.#end(UNBALANCED_QUOTES_TEXT);
    else if (args[0] === undefined) this.#host.schedule(this);
    else if (isHttpCommand(args[0])) this.destroy();
    else this.#execute(args);
  }

  #execute(args: readonly Buffer[]): void {
    const { session } = this;
    const command = findCommand(session, args);
    if (Buffer.isBuffer(command)) return this.#send(command);
    const call: SentinelCall = { session, args, writer: new RespWriter(session.protocol) };
    const resume = (run: () => unknown): void => {
      this.#cancelWait = null;
      this.#continuation = () => {
        run();
        if (session.subscriptionCount === 0) this.#watch = null;
        this.#send(call.writer.take());
      };
      this.#host.schedule(this);
    };
    if ('run' in command) {
      const { throttle, clock } = this.#host;
      const delayMs = command.isLogin === true ? throttle.getDelayMs(session.ip) : 0;
      const run = (): void => resume(() => command.run(call));
      if (delayMs > 0) this.#cancelWait = clock.after(delayMs, run);
      else run();
      return;
    }
    // In `SENTINEL <subcommand> <master-name>`, the third word is the name that the view has to cover.
    this.#cancelWait = this.#host.fetchView(args.slice(2, 3).map(String), (view) =>
      resume(() => {
        command.runWithView(call, view);
        // Records where a new subscriber is connected before that can change.
        if (session.subscriptionCount > 0) this.#watch ??= new SubscriberWatch(view, session.peer);
      }),
    );
  }

  #announce(view: SentinelView): void {
    this.#newView = null;
    // The proxy has left the cluster. Clients look for another Sentinel only when their connection closes.
    if ((this.#watch?.view.cluster ?? view.cluster) !== view.cluster) return this.#end();
    const writer = new RespWriter(this.session.protocol);
    writeEvents(writer, this.#watch?.advance(view) ?? [], this.session);
    this.#send(writer.take());
  }

  #end(error?: string): void {
    this.session.isEnding = true;
    this.#send(error === undefined ? EMPTY : errorReply(`ERR ${error}`));
  }

  #send(bytes: Buffer): void {
    if (bytes.length > 0) this.#transport.write(bytes);
    if (this.session.isEnding) this.#transport.end();
    else this.#host.schedule(this);
  }
}
