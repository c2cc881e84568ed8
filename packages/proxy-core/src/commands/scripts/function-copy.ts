import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { functionSources, joinedServers } from './function-sources.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import type { ProxyOptions } from '../../options/options.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { askOver } from '../../backend/reply-text.ts';

/** The reply to FUNCTION DUMP is not longer than this if there are no functions. */
const EMPTY_DUMP_BYTES = 10;
/** It takes several attempts, because a server that joins may still be starting, or be about to become a master. */
const ATTEMPTS_MAX = 30;

/**
 * Copies the functions of the cluster to a server that joins it without any. Nothing else is done: clients have to
 * keep the functions of all servers alike themselves.
 */
export class FunctionCopy {
  readonly #options: ProxyOptions;
  readonly #connect: (address: NodeAddress) => BackendConnection;
  #table = EMPTY_TABLE;
  /** Servers that functions are being copied to, and what cancels the next attempt. */
  readonly #running = new Map<NodeAddress, CancelTimer>();

  /** `connect` returns a connection for the proxy's own commands, to a server beside it or to another proxy. */
  constructor(options: ProxyOptions, connect: (address: NodeAddress) => BackendConnection) {
    this.#options = options;
    this.#connect = connect;
  }

  onTable(table: RoutingTable): void {
    const joined = joinedServers(this.#table, table);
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
      // The server may have to become a master first.
      await this.#pause(server);
      const isOver = await this.#tryCopy(server);
      if (!this.#running.has(server)) return;
      if (isOver) {
        this.#running.delete(server);
        return;
      }
    }
    this.#running.delete(server);
    this.#options.logger.warn({ server }, 'functions could not be copied to a server that joined');
  }

  /** False: something did not answer, so it has to be tried again. */
  async #tryCopy(server: NodeAddress): Promise<boolean> {
    const known = await this.#ask(server, ['FUNCTION', 'LIST']);
    // The server may have functions already, or be too old for them.
    if (known !== '*0') return known !== null;
    let dump: string | null = '';
    for (const source of functionSources(this.#table, server, this.#running)) {
      dump = await this.#ask(source, ['FUNCTION', 'DUMP']);
      if (!this.#running.has(server)) return true;
      const payload = dump === null ? null : payloadOf(dump);
      if (payload === null) continue;
      // APPEND replaces nothing. It fails if a library of the same name was loaded meanwhile.
      const reply = await this.#ask(server, ['FUNCTION', 'RESTORE', payload, 'APPEND']);
      if (reply !== '+OK') return false;
      this.#options.logger.info({ server, source }, 'functions copied to a server that joined');
      return true;
    }
    return dump !== null;
  }

  /** It never ends if the server leaves meanwhile. */
  #pause(server: NodeAddress): Promise<void> {
    const { clock, replicationCheckIntervalMs } = this.#options;
    return new Promise((resolve) => {
      this.#running.set(server, clock.after(replicationCheckIntervalMs, resolve));
    });
  }

  /** Returns null if there is no answer. */
  #ask(address: NodeAddress, words: readonly (string | Uint8Array)[]): Promise<string | null> {
    return new Promise((resolve) => {
      askOver(this.#connect(address), words, resolve);
    });
  }
}

/** The payload in a reply to FUNCTION DUMP; null: there are no functions, or the reply is an error or was cut. */
function payloadOf(reply: string): Buffer | null {
  const start = reply.indexOf('\r\n') + 2;
  const length = Number(reply.slice(1, start));
  const isWhole = reply.startsWith('$') && reply.length - start === length;
  return isWhole && length > EMPTY_DUMP_BYTES ? Buffer.from(reply.slice(start), 'latin1') : null;
}
