import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { getControlPort } from '@undermoon/cluster-meta';
import { ValueDecoder, type RespValue } from '@undermoon/resp';
import { getErrorMessage } from '@undermoon/runtime';
import { freePort } from './free-port.ts';

/** The arguments of one request. */
export type Request = readonly Buffer[];

/** One exchange on a connection of a scripted peer. */
export interface ScriptStep {
  /**
   * The request to wait for, as arguments or as a predicate. The command name is case-insensitive. If omitted, the
   * step runs immediately.
   */
  readonly expect?: readonly string[] | ((request: Request) => boolean);
  /** The reply. Each element of an array is sent in a separate write. */
  readonly reply?: string | Uint8Array | readonly (string | Uint8Array)[];
  /**
   * Action after the reply: continue ('keep', the default), send FIN ('end'), send RST ('reset'), or stop reading
   * and leave the connection open ('hang').
   */
  readonly connection?: 'keep' | 'end' | 'reset' | 'hang';
}

export interface ScriptedPeerOptions {
  /** One script per connection, in accept order. Any additional connection is a failure. */
  readonly connections: readonly (readonly ScriptStep[])[];
  /** Replies to unscripted requests such as handshakes and PING. Returns `null` to pass a request to the script. */
  readonly always?: (request: Request) => string | Uint8Array | null;
  readonly port?: number;
}

/** A loopback server that follows a script of expected requests and canned replies. */
export interface ScriptedPeer {
  readonly host: '127.0.0.1';
  readonly port: number;
  readonly address: string;
  /** Every request received so far, in order of arrival, as text. */
  readonly requests: readonly (readonly string[])[];
  /** Resolves when all scripts have finished. Rejects on the first unexpected request. */
  readonly done: Promise<void>;
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Starts a scripted peer on 127.0.0.1. It also accepts connections on its control port, so it can play a proxy. */
export async function startScriptedPeer(options: ScriptedPeerOptions): Promise<ScriptedPeer> {
  const peer = new Peer(options);
  await peer.listen();
  return peer;
}

class Peer implements ScriptedPeer {
  readonly host = '127.0.0.1';
  readonly requests: string[][] = [];
  readonly done: Promise<void>;
  port = 0;
  readonly #options: ScriptedPeerOptions;
  readonly #server = createServer((socket) => this.#accept(socket));
  readonly #controlServer = createServer((socket) => this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  #accepted = 0;
  #played = 0;
  #resolveDone: () => void = () => undefined;
  #rejectDone: (reason: Error) => void = () => undefined;

  constructor(options: ScriptedPeerOptions) {
    this.#options = options;
    this.done = new Promise((resolve, reject) => {
      this.#resolveDone = resolve;
      this.#rejectDone = reject;
    });
    // Avoid an unhandled rejection in tests that never await `done`.
    this.done.catch(() => undefined);
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  async listen(): Promise<void> {
    this.port = this.#options.port ?? (await freePort());
    await once(this.#server.listen(this.port, this.host), 'listening');
    await once(this.#controlServer.listen(getControlPort(this.port), this.host), 'listening');
  }

  async close(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = [this.#server, this.#controlServer].map((server) =>
      once(server.close(), 'close'),
    );
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(closed);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #accept(socket: Socket): void {
    const index = this.#accepted;
    this.#accepted += 1;
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    // Socket errors are expected when the client under test disconnects.
    socket.on('error', () => socket.destroy());
    socket.setNoDelay(true);
    const script = this.#options.connections[index];
    if (script === undefined) {
      this.#fail(socket, `connection ${index + 1} was not expected`);
      return;
    }
    this.#play(socket, script, index).catch((error: unknown) => {
      this.#fail(socket, getErrorMessage(error));
    });
  }

  async #play(socket: Socket, script: readonly ScriptStep[], index: number): Promise<void> {
    const requests = this.#receive(socket);
    for (const [position, step] of script.entries()) {
      if (step.expect !== undefined) {
        const next = await requests.next();
        const where = `connection ${index + 1}, step ${position + 1}`;
        if (next.done)
          throw new Error(`${where}: the client left before ${describeExpected(step)}`);
        if (!matches(step, next.value)) {
          throw new Error(
            `${where}: got ${describeRequest(next.value)} instead of ${describeExpected(step)}`,
          );
        }
      }
      await send(socket, step.reply ?? []);
      if (step.connection === 'end') socket.end();
      else if (step.connection === 'reset') socket.resetAndDestroy();
      else if (step.connection === 'hang') socket.pause();
      if (step.connection !== undefined && step.connection !== 'keep') {
        this.#finish();
        return;
      }
    }
    this.#finish();
    const further = await requests.next();
    if (!further.done)
      throw new Error(
        `connection ${index + 1}: ${describeRequest(further.value)} after the last step`,
      );
  }

  /** Yields the requests of one connection, except those handled by `always`. */
  async *#receive(socket: Socket): AsyncGenerator<Request, undefined> {
    const decoder = new ValueDecoder();
    for await (const bytes of socket as AsyncIterable<Buffer>) {
      decoder.push(bytes);
      for (let value = decoder.next(); value !== undefined; value = decoder.next()) {
        const request = toRequest(value);
        this.requests.push(request.map((arg) => arg.toString('latin1')));
        const reply = this.#options.always?.(request) ?? null;
        if (reply === null) yield request;
        else await send(socket, reply);
      }
    }
    return undefined;
  }

  #finish(): void {
    this.#played += 1;
    if (this.#played === this.#options.connections.length) this.#resolveDone();
  }

  #fail(socket: Socket, message: string): void {
    this.#rejectDone(new Error(`scripted peer ${this.address}: ${message}`));
    socket.destroy();
  }
}

function toRequest(value: RespValue): Request {
  if (value.type !== 'array') throw new Error(`a request must be an array, got ${value.type}`);
  return value.items.map((item) => {
    if (item.type !== 'bulk')
      throw new Error(`a request argument must be a bulk string, got ${item.type}`);
    return item.value;
  });
}

function matches({ expect }: ScriptStep, request: Request): boolean {
  if (expect === undefined) return true;
  if (typeof expect === 'function') return expect(request);
  return (
    expect.length === request.length &&
    expect.every((arg, index) => {
      const actual = request[index]?.toString('utf8') ?? '';
      return index === 0 ? actual.toUpperCase() === arg.toUpperCase() : actual === arg;
    })
  );
}

function describeExpected({ expect }: ScriptStep): string {
  return Array.isArray(expect) ? JSON.stringify(expect) : 'a request that the script accepts';
}

function describeRequest(request: Request): string {
  return JSON.stringify(request.map((arg) => arg.toString('utf8')));
}

async function send(socket: Socket, reply: NonNullable<ScriptStep['reply']>): Promise<void> {
  const parts = typeof reply === 'string' || reply instanceof Uint8Array ? [reply] : reply;
  for (const part of parts) {
    if (socket.destroyed) return;
    // Wait for the write callback, so that the next part is not coalesced with this one.
    await new Promise<void>((resolve) => socket.write(part, () => resolve()));
  }
}
