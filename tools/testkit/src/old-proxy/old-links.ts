import { connect, type Socket } from 'node:net';
import { encodeCommand, type RespValue, ValueDecoder } from '@undermoon/resp';

interface Link {
  readonly socket: Socket;
  readonly waiting: ((reply: RespValue) => void)[];
}

/** One pipelined connection to each address. What is asked in one turn leaves in one write. */
export class OldLinks {
  readonly #links = new Map<string, Link>();
  #isClosed = false;

  /** The promise never rejects: a lost connection is an error reply. */
  ask(address: string, words: readonly (string | Uint8Array)[]): Promise<RespValue> {
    if (this.#isClosed) return Promise.resolve(errorOf('Canceled'));
    const { socket, waiting } = this.#links.get(address) ?? this.#open(address);
    writeSoon(socket, encodeCommand(words));
    return new Promise((resolve) => {
      waiting.push(resolve);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const { socket } of this.#links.values()) socket.destroy();
  }

  #open(address: string): Link {
    const [host = '', port] = address.split(':');
    const link: Link = {
      socket: connect({ host, port: Number(port), noDelay: true }),
      waiting: [],
    };
    readValues(link.socket, (reply) => link.waiting.shift()?.(reply));
    link.socket.on('close', () => {
      this.#links.delete(address);
      for (const take of link.waiting) take(errorOf(`ERR_BACKEND_CONNECTION: ${address}`));
    });
    this.#links.set(address, link);
    return link;
  }
}

export function errorOf(value: string): RespValue {
  return { type: 'error', value };
}

/** The strings in an array. */
export function bulksOf(value: RespValue | undefined): Buffer[] {
  const items = value?.type === 'array' ? value.items : [];
  return items.flatMap((item) => (item.type === 'bulk' ? [item.value] : []));
}

export function readValues(socket: Socket, take: (value: RespValue) => void): void {
  const decoder = new ValueDecoder();
  socket.on('error', () => socket.destroy());
  socket.on('data', (bytes: Buffer) => {
    try {
      decoder.push(bytes);
      for (let value = decoder.next(); value !== undefined; value = decoder.next()) take(value);
    } catch {
      socket.destroy();
    }
  });
}

export function writeSoon(socket: Socket, bytes: Uint8Array): void {
  if (socket.writableCorked === 0) {
    socket.cork();
    process.nextTick(() => socket.uncork());
  }
  socket.write(bytes);
}
