import { createServer } from 'node:net';
import type { Server, Socket } from 'node:net';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { RespWriter, getReplyText, ValueDecoder } from '@undermoon/resp';
import { listenAsProxy } from '@undermoon/testkit';
import { address } from './fixtures.ts';

/** Returns the reply to a command, or `null` to send none. */
export type Handler = (args: readonly string[], peer: PeerProxy) => Uint8Array | null;

/** A scripted RESP server that accepts metadata by epoch, like a proxy. */
export class PeerProxy {
  readonly commands: (readonly string[])[] = [];
  readonly connections: Set<Socket> = new Set();
  connectionCount = 0;
  replEpoch = 0;
  clusterEpoch = 0;
  finished: string[] = [];
  isFrozen = false;
  handler: Handler = replyAsProxy;
  readonly #server: Server;
  #address = '';
  #waiting: (() => void)[] = [];

  constructor() {
    this.#server = createServer((socket) => this.#onSocket(socket));
  }

  get address(): NodeAddress {
    return address(this.#address);
  }

  async listen(port?: number): Promise<this> {
    this.#address = await listenAsProxy(this.#server, port);
    return this;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.dropConnections();
    await closed;
  }

  dropConnections(): void {
    for (const socket of this.connections) socket.destroy();
  }

  /** Returns the received commands that start with these upper-case arguments. */
  received(...start: readonly string[]): (readonly string[])[] {
    return this.commands.filter((args) =>
      start.every((arg, index) => args[index]?.toUpperCase() === arg),
    );
  }

  /** Resolves when the condition holds. It is checked after each command and each closed connection. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
      });
    }
  }

  #changed(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  #onSocket(socket: Socket): void {
    this.connectionCount += 1;
    this.connections.add(socket);
    const decoder = new ValueDecoder();
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.connections.delete(socket);
      this.#changed();
    });
    socket.on('data', (chunk) => {
      decoder.push(chunk);
      for (let value = decoder.next(); value !== undefined; value = decoder.next()) {
        if (value.type !== 'array') throw new Error(`a ${value.type} as a command`);
        const args = value.items.map((item) => getReplyText(item) ?? '');
        this.commands.push(args);
        const reply = this.isFrozen ? null : this.handler(args, this);
        if (reply !== null && socket.writable) socket.write(reply);
      }
      this.#changed();
    });
  }
}

/** The default handler, which replies like a proxy. */
export function replyAsProxy(args: readonly string[], peer: PeerProxy): Uint8Array {
  const reply = new RespWriter(2);
  const [name = '', sub = ''] = args.map((arg) => arg.toUpperCase());
  if (name === 'PING') return reply.simple('PONG').take();
  if (name !== 'UMCTL') return reply.error(`ERR unknown command '${name}'`).take();
  switch (sub) {
    case 'GETEPOCH':
      return reply.integer(peer.clusterEpoch).take();
    case 'INFOMGR':
      reply.array(peer.finished.length);
      for (const task of peer.finished) reply.bulk(task);
      return reply.take();
    case 'SETREPL': {
      const epoch = Number(args[2]);
      if (epoch <= peer.replEpoch) return reply.error('OLD_EPOCH').take();
      peer.replEpoch = epoch;
      return reply.simple('OK').take();
    }
    case 'SETCLUSTER': {
      const epoch = Number(args[3]);
      if (epoch <= peer.clusterEpoch) return reply.error('OLD_EPOCH').take();
      peer.clusterEpoch = epoch;
      return reply.simple('OK').take();
    }
    default:
      return reply.error('Invalid sub command').take();
  }
}
