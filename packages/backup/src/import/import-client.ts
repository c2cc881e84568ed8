import { Buffer } from 'node:buffer';
import { setTimeout as wait } from 'node:timers/promises';

import { AdminError, type NodeAccess } from '@undermoon/admin';
import { explainServerTlsFailure, getConnectOptions } from '@undermoon/admin/internal';
import {
  buildFormatProbe,
  describeError,
  detectDumpFormat,
  TRANSIENT_ERROR,
  type DumpFormat,
} from '@undermoon/migration/internal';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import { RedisControlClient, type ControlResult } from '@undermoon/resp/node';

import type { SourceReply } from './source-server.ts';

/** A command name and its arguments. */
export type Command = readonly [name: string, ...args: (string | Uint8Array)[]];

/** On whose behalf a connection writes. */
export interface Writer {
  /** The name of the connection in CLIENT LIST. */
  readonly clientName: string;
  /** Runs a request once the writer may. Default: at once. */
  inTurn?<T>(address: string, request: () => Promise<T>): Promise<T>;
}

const CONNECT_TIMEOUT_MS = 5000;
/** How long a server may take to reply, or keep replying BUSY or LOADING. */
const REPLY_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS = 100;

/** A pipelined connection to a server on either side of an import. Error replies are thrown. */
export class ImportClient {
  readonly address: string;
  readonly #client: RedisControlClient;
  readonly #access: NodeAccess;
  readonly #serverDatabase: number;
  readonly #writer: Writer | undefined;
  #opened: Promise<ControlResult<null>> | null = null;

  /** @param serverDatabase The database in which all commands run. */
  constructor(address: string, access: NodeAccess, serverDatabase: number, writer?: Writer) {
    this.#writer = writer;
    this.#serverDatabase = serverDatabase;
    this.address = address;
    this.#access = access;
    this.#client = new RedisControlClient({
      ...getConnectOptions(address, access),
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      commandTimeoutMs: REPLY_TIMEOUT_MS,
      pendingMax: Infinity,
    });
  }

  /**
   * Sends a command, and retries it while the server replies BUSY or LOADING.
   * @throws AdminError IMPORT for any other error reply, or if there is no reply
   */
  call(...command: Command): Promise<SourceReply> {
    return this.#retry(command, () => this.tryCall(...command));
  }

  async #retry(command: Command, send: () => Promise<ControlResult>): Promise<SourceReply> {
    const deadline = performance.now() + REPLY_TIMEOUT_MS;
    for (;;) {
      const reply = await send();
      if (reply.ok) return reply.value;
      if (!isTransient(reply) || performance.now() > deadline)
        throw new AdminError('IMPORT', describeError(command[0], this.address, reply.message));
      await wait(RETRY_DELAY_MS);
    }
  }

  /** Like `call`, for a command that returns a string. */
  async callText(...command: Command): Promise<string> {
    const text = getReplyText(await this.call(...command));
    if (text !== null) return text;
    throw new AdminError('IMPORT', `${this.address} sent an unexpected reply to ${command[0]}`);
  }

  /**
   * Sends a command once, and returns an error reply as a failure. It never reconnects, which would undo MULTI and SELECT.
   * @throws AdminError IMPORT if there is no reply
   */
  async tryCall(...command: Command): Promise<ControlResult> {
    const opened = await (this.#opened ??= this.#open());
    return this.#checkReplied(
      opened.ok ? await this.#inTurn(() => this.#client.request(command)) : opened,
    );
  }

  #inTurn<T>(request: () => Promise<T>): Promise<T> {
    return this.#writer?.inTurn?.(this.address, request) ?? request();
  }

  /**
   * Sends encoded commands, which end at the offsets `ends`, and retries those that get BUSY or LOADING. It returns
   * other error replies as failures.
   * @throws AdminError IMPORT if there is no reply
   */
  async tryCallAll(bytes: Uint8Array, ends: readonly number[]): Promise<ControlResult[]> {
    const deadline = performance.now() + REPLY_TIMEOUT_MS;
    this.#checkReplied(await (this.#opened ??= this.#open()));
    const results = await this.#inTurn(() => this.#client.requestAll(bytes, ends.length));
    for (let i = 0; i < results.length; i++) {
      for (
        let delayMs = 0;
        isTransient(results[i]) && performance.now() < deadline;
        delayMs = RETRY_DELAY_MS
      ) {
        await wait(delayMs);
        const command = bytes.subarray(ends[i - 1] ?? 0, ends[i]);
        results.splice(i, 1, ...(await this.#inTurn(() => this.#client.requestAll(command, 1))));
      }
    }
    return results.map((result) => this.#checkReplied(result));
  }

  /**
   * Sends a command once for each key, in one write. That is several times faster than `call`.
   * @throws AdminError IMPORT as `call` does
   */
  async callForKeys(
    command: readonly string[],
    keys: readonly Uint8Array[],
  ): Promise<SourceReply[]> {
    return (await this.tryCallForKeys(command, keys)).map((reply) => {
      if (reply.ok) return reply.value;
      throw new AdminError('IMPORT', describeError(command.join(' '), this.address, reply.message));
    });
  }

  /** Like `callForKeys`, but returns error replies as failures. */
  tryCallForKeys(
    command: readonly string[],
    keys: readonly Uint8Array[],
  ): Promise<ControlResult[]> {
    const words = command.map((word) => Buffer.from(word));
    return this.tryCallEach(keys.map((key) => encodeCommand([...words, key])));
  }

  /** Like `tryCallAll`, for commands that are encoded separately. */
  tryCallEach(commands: readonly Uint8Array[]): Promise<ControlResult[]> {
    let end = 0;
    const ends = commands.map(({ length }) => (end += length));
    return this.tryCallAll(Buffer.concat(commands), ends);
  }

  async #open(): Promise<ControlResult<null>> {
    const connected = await this.#client.connect();
    if (!connected.ok) return connected;
    const send = (...command: Command): Promise<unknown> =>
      this.#retry(command, async () => this.#checkReplied(await this.#client.request(command)));
    if (this.#writer !== undefined) await send('CLIENT', 'SETNAME', this.#writer.clientName);
    if (this.#serverDatabase !== 0) await send('SELECT', `${this.#serverDatabase}`);
    return connected;
  }

  #checkReplied<T>(result: ControlResult<T>): ControlResult<T> {
    if (result.ok || result.code === 'ERROR_REPLY') return result;
    const reason = explainServerTlsFailure(result.message, this.#access) ?? result.message;
    throw new AdminError('IMPORT', `${this.address} did not reply: ${reason}`);
  }

  close(): void {
    this.#client.destroy();
  }
}

/** Finds out which RESTORE payloads a server accepts. The probe is replicated, so use an internal key. */
export async function fetchDumpFormat(
  client: ImportClient,
  scratchKey: string,
): Promise<DumpFormat> {
  let sample;
  for (const command of buildFormatProbe(scratchKey)) {
    const reply = await client.call(...command);
    if (reply.type === 'array') sample = reply.items[1];
  }
  if (sample?.type === 'bulk') return detectDumpFormat(sample.value);
  throw new AdminError('IMPORT', `${client.address} sent an unexpected reply to DUMP`);
}

function isTransient(result: ControlResult | undefined): boolean {
  return result?.ok === false && TRANSIENT_ERROR.test(result.message);
}

/** Runs a callback with a client in database 0, and closes the client afterwards. */
export async function withClient<T>(
  address: string,
  access: NodeAccess,
  callback: (client: ImportClient) => Promise<T>,
): Promise<T> {
  const client = new ImportClient(address, access, 0);
  try {
    return await callback(client);
  } finally {
    client.close();
  }
}
