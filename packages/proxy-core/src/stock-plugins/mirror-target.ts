// The mirror reaches its target through a second proxy without ports, whose upstream is that target. This reuses the
// routing for clusters, TLS, logins, tenant prefixes, and the confinement of FLUSHALL and scripts to the proxy's databases.
import { Buffer } from 'node:buffer';
import type { Duplex } from 'node:stream';
import { encodeCommand } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { silentLogger } from '@undermoon/runtime';
import type { Grant } from '../auth/grant.ts';
import type { ProxyOptions, ProxyServerOptions } from '../options/options.ts';
import type { MirrorSettings } from '../options/stock-plugin-options.ts';
import { createInProcessClient } from '../sockets/in-process-client.ts';

/** More idle links than this are closed. */
const LINKS_MAX = 256;
const CLIENTS_MAX = 2048;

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

/** Sends commands, and resolves with the first error, which may be inside the reply to EXEC. */
async function run(link: RedisControlClient, commands: Commands): Promise<string | undefined> {
  const results = await link.requestAll(Buffer.from(commands.join(''), 'latin1'), commands.length);
  return results.find((result) => !result.ok)?.message;
}

/** The connections of one thread to the mirror's target. */
export class MirrorTarget {
  readonly #create: () => ReturnType<CreateProxy>;
  readonly #links = new Map<string, RedisControlClient>();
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

  /** Sends groups of commands in order, and resolves with the error of each, if any. Call it once at a time for a destination. */
  async send(
    { database, grant }: Destination,
    groups: readonly Commands[],
  ): Promise<(string | undefined)[]> {
    const id = JSON.stringify([database, grant]);
    let link = this.#links.get(id);
    if (link?.isConnected !== true) {
      link = createInProcessClient((stream) => this.#proxy.handle(stream, { grant }));
      this.#links.set(id, link);
      // If SELECT fails, pipelined writes would end up in database 0.
      const opened = await (database === 0 ? link.connect() : link.call(['SELECT', `${database}`]));
      if (!opened.ok) {
        link.destroy();
        return groups.map(() => opened.message);
      }
    }
    return Promise.all(groups.map((commands) => run(link, commands)));
  }

  /** Limits the number of links. No command may be in flight. */
  trim(): void {
    for (const [id, link] of this.#links) {
      if (this.#links.size <= LINKS_MAX) break;
      link.destroy();
      this.#links.delete(id);
    }
  }

  destroy(): void {
    this.#isDestroyed = true;
    for (const link of this.#links.values()) link.destroy();
    this.#proxy.destroy();
  }
}
