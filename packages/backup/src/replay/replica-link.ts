// The master's side of replication, for a server that replays an archive.
import { Buffer } from 'node:buffer';
import { timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';

import { encodeCommand, readCommands, type Command } from '@undermoon/resp';

import type { LogLink } from './rejected-commands.ts';

const HANDSHAKE_BYTES_MAX = 4096;
/** The options of REPLCONF with which a server only describes itself. */
const ANNOUNCEMENTS = new Set(['listening-port', 'ip-address', 'capa', 'version']);
const GET_ACK = encodeCommand(['REPLCONF', 'GETACK', '*']);

/** What a server has said in its handshake. */
interface Handshake {
  /** Its `masteruser`, or the empty string. */
  readonly user: string;
  /** The history that it has, and how much of it. */
  readonly replicationId: string;
  readonly offset: number;
}

/**
 * Returns `null` unless the peer gives the password and then sends PSYNC.
 * @param createError Describes the loss of the connection.
 */
export async function acceptReplica(
  socket: Socket,
  password: string,
  createError: (user: string) => Error,
): Promise<ReplicaLink | null> {
  const commands = readCommands(socket, { commandBytesMax: HANDSHAKE_BYTES_MAX });
  let user: string | null = null;
  for (;;) {
    const { done, value } = await commands.next();
    if (done === true || socket.bytesRead > HANDSHAKE_BYTES_MAX) return null;
    const { name, args } = value;
    if (name === 'PSYNC') {
      if (user === null) return null;
      const handshake = { user, replicationId: String(args[0]), offset: Number(args[1]) - 1 };
      return new ReplicaLink(socket, commands, handshake, () => createError(handshake.user));
    }
    const given = args.at(-1);
    if (name === 'AUTH' && given?.length === password.length) {
      const isRight = timingSafeEqual(given, Buffer.from(password));
      user = isRight ? args.slice(0, -1).join() : null;
    }
    socket.write(getReply(value));
  }
}

/** A server takes OK for consent, and would then expect compression, for example. Like Redis, this ignores a `capa`. */
function getReply({ name, args }: Command): string {
  if (name === 'PING') return '+PONG\r\n';
  if (name === 'AUTH') return '+OK\r\n';
  if (name !== 'REPLCONF') return '-ERR unknown command\r\n';
  const isKnown = args.every(
    (arg, i) => i % 2 === 1 || ANNOUNCEMENTS.has(String(arg).toLowerCase()),
  );
  return isKnown ? '+OK\r\n' : '-ERR Unrecognized REPLCONF option\r\n';
}

/** A connection on which a server has sent PSYNC. Answer that with `sendSnapshot` or `resume`. */
export class ReplicaLink implements LogLink {
  readonly socket: Socket;
  readonly handshake: Handshake;
  readonly #commands: AsyncIterator<Command, void>;
  readonly #createError: () => Error;
  #offset = 0;

  constructor(
    socket: Socket,
    commands: AsyncIterator<Command, void>,
    handshake: Handshake,
    createError: () => Error,
  ) {
    this.socket = socket;
    this.handshake = handshake;
    this.#commands = commands;
    this.#createError = createError;
  }

  /** Replaces the server's data. `id` has 40 hexadecimal digits. */
  async sendSnapshot(
    id: string,
    parts: AsyncIterable<Buffer>,
    onBytes?: (count: number) => void,
  ): Promise<void> {
    await this.#write(`+FULLRESYNC ${id} 0\r\n$EOF:${id}\r\n`);
    for await (const part of parts) {
      await this.#write(part);
      onBytes?.(part.length);
    }
    await this.#write(id);
    // A replica discards what it reads beyond the end of the snapshot.
    await this.#waitForAck(0);
  }

  /** Lets the server keep its data, and continues its history under a new ID. */
  resume(id: string): Promise<void> {
    this.#offset = this.handshake.offset;
    return this.#write(`+CONTINUE ${id}\r\n`);
  }

  send(commands: Buffer): Promise<void> {
    this.#offset += commands.length;
    return this.#write(commands);
  }

  async drain(): Promise<void> {
    const awaited = this.#offset;
    await this.send(GET_ACK);
    await this.#waitForAck(awaited);
  }

  #write(bytes: string | Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.socket.write(bytes, (error) => (error ? reject(this.#createError()) : resolve()));
    });
  }

  async #waitForAck(offset: number): Promise<void> {
    for (;;) {
      const next = await this.#commands.next().catch(() => null);
      if (next === null || next.done === true) throw this.#createError();
      const [option, value] = next.value.args.map(String);
      if (option === 'ACK' && Number(value) >= offset) return;
    }
  }
}
