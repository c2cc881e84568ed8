import { connect, type Socket } from 'node:net';
import { encodeCommand, type RespValue, ValueDecoder } from '@undermoon/resp';

interface Link {
  readonly socket: Socket;
  readonly waiting: ((reply: RespValue) => void)[];
}

/** Keeps one pipelined connection per address. Commands sent in the same tick share one write. */
export class LegacyLinks {
  readonly #links = new Map<string, Link>();
  #isClosed = false;

  /** Sends a command. Never rejects: a lost connection produces an error reply. */
  send(address: string, args: readonly (string | Uint8Array)[]): Promise<RespValue> {
    if (this.#isClosed) return Promise.resolve(errorReply('Canceled'));
    const { socket, waiting } = this.#links.get(address) ?? this.#open(address);
    writeSoon(socket, encodeCommand(args));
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
      for (const onReply of link.waiting) onReply(errorReply(`ERR_BACKEND_CONNECTION: ${address}`));
    });
    this.#links.set(address, link);
    return link;
  }
}

export function errorReply(value: string): RespValue {
  return { type: 'error', value };
}

/** Returns the bulk strings of an array reply. */
export function getBulkStrings(value: RespValue | undefined): Buffer[] {
  const items = value?.type === 'array' ? value.items : [];
  return items.flatMap((item) => (item.type === 'bulk' ? [item.value] : []));
}

export function readValues(socket: Socket, onReply: (value: RespValue) => void): void {
  const decoder = new ValueDecoder();
  socket.on('error', () => socket.destroy());
  socket.on('data', (bytes: Buffer) => {
    try {
      decoder.push(bytes);
      for (let value = decoder.next(); value !== undefined; value = decoder.next()) onReply(value);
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
