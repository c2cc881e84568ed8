import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { listFunctionSources, findJoinedServers } from './function-sources.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import type { ProxyOptions } from '../../options/options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';

/** Maximum length of a FUNCTION DUMP payload that contains no functions. */
const EMPTY_DUMP_BYTES = 10;
/** Retries are needed because a new server may still be starting, or not yet be a master. */
const ATTEMPTS_MAX = 30;
/** These errors say nothing about a server's functions. */
const TRANSIENT_ERROR = /^-(?:BUSY|CLUSTERDOWN|LOADING|MASTERDOWN|TRYAGAIN) /;

/**
 * Copies the cluster's functions to a new server that has none. This happens only once; after that, clients must
 * keep the functions of all servers in sync.
 */
export class FunctionCopy {
  readonly #options: ProxyOptions;
  readonly #connect: (address: NodeAddress) => BackendConnection;
  #table = EMPTY_TABLE;
  /** The servers with a copy in progress, each with a function that cancels its next attempt. */
  readonly #running = new Map<NodeAddress, CancelTimer>();

  /** @param connect Returns a control connection to a local server or another proxy. */
  constructor(options: ProxyOptions, connect: (address: NodeAddress) => BackendConnection) {
    this.#options = options;
    this.#connect = connect;
  }

  /** Starts a copy for each new local server, and cancels those of removed servers. */
  onTable(table: RoutingTable): void {
    const joined = findJoinedServers(this.#table, table);
    this.#table = table;
    for (const [address, cancel] of this.#running) {
      if (table.localNodes.includes(address)) continue;
      cancel();
      this.#running.delete(address);
    }
    for (const address of joined) void this.#copyTo(address);
  }

  destroy(): void {
    for (const cancel of this.#running.values()) cancel();
    this.#running.clear();
  }

  async #copyTo(server: NodeAddress): Promise<void> {
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      // The server may need to be promoted first.
      await this.#pause(server);
      const isDone = await this.#tryCopy(server);
      // The copy was canceled during the attempt.
      if (!this.#running.has(server)) return;
      if (isDone) {
        this.#running.delete(server);
        return;
      }
    }
    this.#running.delete(server);
    this.#options.logger.warn({ server }, 'failed to copy functions to new server');
  }

  /** Makes one attempt. Returns `false` if it failed and should be retried. */
  async #tryCopy(server: NodeAddress): Promise<boolean> {
    const libraries = await this.#send(server, ['FUNCTION', 'LIST']);
    // Skip a server that already has functions or does not support them.
    if (libraries !== '*0') return libraries !== null;
    let haveAllReplied = true;
    for (const source of listFunctionSources(this.#table, server, this.#running)) {
      const dump = await this.#send(source, ['FUNCTION', 'DUMP']);
      haveAllReplied &&= dump !== null;
      if (!this.#running.has(server)) return true;
      const payload = dump === null ? null : parseDumpPayload(dump);
      if (payload === null) continue;
      // APPEND never overwrites: it fails if a library with the same name was loaded in the meantime.
      const reply = await this.#send(server, ['FUNCTION', 'RESTORE', payload, 'APPEND']);
      if (reply !== '+OK') return false;
      this.#options.logger.info({ server, source }, 'copied functions to new server');
      return true;
    }
    // No source had functions. One that did not reply may still have some.
    return haveAllReplied;
  }

  /** Waits before the next attempt. Never resolves if the server is removed in the meantime. */
  #pause(server: NodeAddress): Promise<void> {
    const { clock, replicationCheckIntervalMs } = this.#options;
    return new Promise((resolve) => {
      this.#running.set(server, clock.after(replicationCheckIntervalMs, resolve));
    });
  }

  /** Resolves to the reply, or to `null` if the connection fails or the server cannot answer now. */
  #send(address: NodeAddress, args: readonly (string | Uint8Array)[]): Promise<string | null> {
    return new Promise((resolve) => {
      sendTextCommand(this.#connect(address), args, (reply) =>
        resolve(TRANSIENT_ERROR.test(reply ?? '') ? null : reply),
      );
    });
  }
}

/**
 * Extracts the payload of a FUNCTION DUMP reply. Returns `null` if it has no functions, is an error or was
 * truncated.
 */
function parseDumpPayload(reply: string): Buffer | null {
  const start = reply.indexOf('\r\n') + 2;
  const length = Number(reply.slice(1, start));
  const isComplete = reply.startsWith('$') && reply.length - start === length;
  return isComplete && length > EMPTY_DUMP_BYTES ? Buffer.from(reply.slice(start), 'latin1') : null;
}
