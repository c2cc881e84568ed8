// The mirror reaches its target through a second proxy without ports, whose upstream is that target. This reuses the
// routing for clusters, TLS, logins, tenant prefixes, and the confinement of FLUSHALL and scripts to the proxy's databases.
import { Buffer } from 'node:buffer';
import { Duplex } from 'node:stream';
import { encodeCommand, PASS_THROUGH_LIMITS, type RespValue, ValueDecoder } from '@undermoon/resp';
import { getOrCreate, silentLogger } from '@undermoon/runtime';
import type { Grant } from '../auth/grant.ts';
import type { ProxyOptions, ProxyServerOptions } from '../options/options.ts';
import type { MirrorSettings } from '../options/stock-plugin-options.ts';

/** More idle links than this are closed. */
const LINKS_MAX = 256;
const CLIENTS_MAX = 2048;
const CLOSED: RespValue = { type: 'error', value: 'ERR the connection to the target has closed' };

/** `createMirrorProxy`, which this folder cannot import. */
export type CreateProxy = (options: ProxyServerOptions) => {
  listen(): Promise<unknown>;
  handle(stream: Duplex, options: { grant: Grant | undefined }): void;
  destroy(): void;
};

/** As whom and where commands run on the target. */
export interface Destination {
  readonly database: number;
  readonly grant: Grant | undefined;
}

/** Encoded commands, as Latin-1 text. Unlike small buffers, strings keep no pool alive. */
export type Commands = readonly string[];

export function encodeText(args: readonly (string | Uint8Array)[]): string {
  return encodeCommand(args).toString('latin1');
}

/** Returns the first error among some replies, also inside the reply to EXEC. */
export function findError(replies: readonly RespValue[]): string | undefined {
  const all = replies.flatMap((reply) => (reply.type === 'array' ? reply.items : reply));
  return all.find((reply) => reply.type === 'error')?.value;
}

/** An in-memory connection to the second proxy. */
class Link {
  readonly stream: Duplex;
  readonly #waiting: ((reply: RespValue) => void)[] = [];

  constructor() {
    const decoder = new ValueDecoder(PASS_THROUGH_LIMITS);
    this.stream = new Duplex({
      read: () => undefined,
      write: (bytes: Buffer, _, done) => {
        try {
          decoder.push(bytes);
          for (let reply; (reply = decoder.next());) this.#waiting.shift()?.(reply);
        } catch {
          this.stream.destroy();
        }
        done();
      },
      final: () => void this.stream.destroy(),
    }).on('close', () => this.#waiting.splice(0).forEach((resolve) => resolve(CLOSED)));
  }

  async send(commands: Commands): Promise<readonly RespValue[]> {
    if (this.stream.destroyed) return [CLOSED];
    const replies = commands.map(() => new Promise<RespValue>((done) => this.#waiting.push(done)));
    this.stream.push(Buffer.from(commands.join(''), 'latin1'));
    return Promise.all(replies);
  }
}

/** The connections of one thread to the mirror's target. */
export class MirrorTarget {
  readonly #create: () => ReturnType<CreateProxy>;
  readonly #links = new Map<string, Link>();
  #proxy: ReturnType<CreateProxy>;
  #connecting: Promise<unknown> | null = null;
  #isDestroyed = false;

  /** @throws ProxyError INVALID_OPTION. */
  constructor(settings: MirrorSettings, options: ProxyOptions, createProxy: CreateProxy) {
    const { logger, prefixSegments, limits, tls } = options;
    const { clientCertFile, clientKeyFile, caFile, ca } = tls;
    const trust = settings.caFile === undefined ? { caFile, ca } : { caFile: settings.caFile };
    this.#create = () =>
      createProxy({
        address: null,
        upstream: settings.url,
        upstreamScriptUsers: settings.scriptUsers,
        ...(settings.database === null && { databases: options.databases }),
        ...(settings.database === 0 && { databases: 1 }),
        // Only the mirror can connect to this proxy.
        protectedMode: false,
        tls: { ...trust, clientCertFile, clientKeyFile },
        clientsMax: CLIENTS_MAX,
        backendConnNum: 1,
        prefixSegments,
        limits,
        logger: {
          ...silentLogger,
          warn: (fields, message) => logger.warn(fields, `mirror: ${message}`),
          error: (fields, message) => logger.error(fields, `mirror: ${message}`),
        },
      });
    this.#proxy = this.#create();
  }

  /** Resolves once the target has been reached. From then on, the second proxy reconnects by itself. */
  connect(): Promise<unknown> {
    return (this.#connecting ??= this.#proxy.listen().catch((error: unknown) => {
      this.#proxy.destroy();
      if (!this.#isDestroyed) this.#proxy = this.#create();
      this.#connecting = null;
      throw error;
    }));
  }

  /** Sends groups of commands in order, and resolves with the replies to each. Call it once at a time for a destination. */
  async send(
    { database, grant }: Destination,
    groups: readonly Commands[],
  ): Promise<readonly (readonly RespValue[])[]> {
    const id = JSON.stringify([database, grant]);
    if (this.#links.get(id)?.stream.destroyed === true) this.#links.delete(id);
    const isNew = !this.#links.has(id);
    const link = getOrCreate(this.#links, id, () => new Link());
    if (isNew) this.#proxy.handle(link.stream, { grant });
    if (isNew && database !== 0) {
      // If SELECT fails, pipelined writes would end up in database 0.
      const replies = await link.send([encodeText(['SELECT', `${database}`])]);
      if (findError(replies) !== undefined) {
        link.stream.destroy();
        return groups.map(() => replies);
      }
    }
    return Promise.all(groups.map((commands) => link.send(commands)));
  }

  /** Limits the number of links. No command may be in flight. */
  trim(): void {
    for (const [id, link] of this.#links) {
      if (this.#links.size <= LINKS_MAX) break;
      link.stream.destroy();
      this.#links.delete(id);
    }
  }

  destroy(): void {
    this.#isDestroyed = true;
    for (const link of this.#links.values()) link.stream.destroy();
    this.#proxy.destroy();
  }
}
