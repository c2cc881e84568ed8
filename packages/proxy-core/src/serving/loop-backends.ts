import type { NodeAddress } from '@undermoon/cluster-meta';
import { BackendConnection } from '../backend/backend-connection.ts';
import { BackendPool } from '../backend/backend-pool.ts';
import type { KeySources } from '../backend/command-keys.ts';
import { sendTextCommand } from '../backend/reply-text.ts';
import { ServerGates } from '../backend/server-gate.ts';
import { DedicatedPool } from '../backend/dedicated-pool.ts';
import { createPeerEndpoint, createServerEndpoint, findReadProxyEndpoint } from './endpoints.ts';
import type { PortContexts } from './port-contexts.ts';
import type { BackendCredentials } from '../backend/backend-handshake.ts';
import { BackendTimeouts } from '../backend/backend-timeouts.ts';
import { renewLogin } from '../backend/log-in.ts';
import { analyzeKeys } from '../forwarding/script-keys.ts';
import type { ServingLoopParts } from './create-context.ts';
import type { ConnectionCountOptions } from '../event-loop/connection-count.ts';
import { DEFAULT_BINDING } from '../protocol/binding.ts';
import { removeTag } from '../routing/address-tag.ts';

/** The connections of one event loop to its backends: Redis servers and other proxies. */
export class LoopBackends {
  /** A gate for each local server, which holds back commands and replies while the server has no valid lease. */
  readonly gates: ServerGates;
  /** The connections that clients share. */
  readonly pool: BackendPool;
  /** The connections that are reserved for one client, as for BLPOP or WATCH, or for the proxy's own commands. */
  readonly dedicated: DedicatedPool;
  /** This event loop's share of the shared connections to each server. */
  readonly lanes: ConnectionCountOptions;
  /** The options for opening any further connection. */
  readonly options: ConnectionOptions & { readonly gates: ServerGates };

  /** @param getContexts Called whenever a connection is opened, but not by the constructor. */
  constructor(parts: ServingLoopParts, getContexts: () => PortContexts) {
    const { options, loop, loopCount, counters, logger } = parts;
    const connection = createConnectionOptions(parts, getContexts);
    const keySources: KeySources = {
      run: loop.run,
      discovered: loop.sentDiscovered,
      usesDeclaredKeysOnly: (id, bytes, scanner) =>
        getContexts().cluster.scripts.findCalled(id, bytes, scanner)?.facts.usesDeclaredKeysOnly ===
        true,
      analyzeKeys: (id, bytes, scanner) =>
        analyzeKeys(getContexts().cluster.scripts, { id, bytes, scanner }),
    };
    this.gates = new ServerGates(loop, (address) => ({
      address,
      timeouts: connection.timeouts,
      counters,
      logger,
      keySources,
      servers: parts.network.servers,
      connectTimeoutMs: connection.connectTimeoutMs,
      mayHaveLocks: options.upstream === null,
      // An urgent connection can be opened even while a script blocks the server.
      ping: (callback) => sendTextCommand(this.dedicated.urgent(address), ['PING'], callback),
      connect: (own) =>
        new BackendConnection(loop, {
          ...connection,
          ...connection.getEndpoint(address),
          ...own,
          binding: DEFAULT_BINDING,
          address,
        }),
    }));
    this.options = { ...connection, gates: this.gates };
    this.lanes = {
      usual: divideAmongLoops(options.backendConnNum, loopCount),
      large: divideAmongLoops(options.backendConnNumLarge, loopCount),
    };
    const connectionsPerNode = Math.max(this.lanes.usual, this.lanes.large);
    this.pool = new BackendPool(loop, {
      ...this.options,
      connectionsPerNode,
      limits: options,
      idleMs: options.dedicatedIdleMs,
    });
    this.dedicated = new DedicatedPool(loop, {
      ...this.options,
      shared: this.pool,
      hasSlots: (address) => getContexts().hasSlots(address),
      limits: options,
      hasOtherLoops: loopCount > 1,
      idleMs: options.dedicatedIdleMs,
    });
  }

  /** Returns the shared and dedicated connections to a server. */
  listConnections(server: NodeAddress): readonly BackendConnection[] {
    return [...this.pool.connectionsTo(server), ...this.dedicated.connectionsTo(server)];
  }

  /** Returns the connections to all backends. */
  listAll(): readonly BackendConnection[] {
    return [...this.pool.connections(), ...this.dedicated.connections()];
  }

  /** Returns the age of the oldest unanswered command of each backend that has one. Must be called on every tick. */
  measureWaits(nowMs: number): Map<string, number> {
    const ages = new Map<string, number>();
    for (const { meter, pending, options } of [
      ...this.pool.connections(),
      ...this.dedicated.listNonBlocking(),
    ]) {
      const ageMs = meter.measureWait(pending, nowMs);
      if (ageMs === 0) continue;
      const name = removeTag(options.address);
      ages.set(name, Math.max(ageMs, ages.get(name) ?? 0));
    }
    return ages;
  }

  /** Logs in again on every open connection. */
  renewLogins(login: BackendCredentials): void {
    for (const connection of this.listAll()) {
      // 'idle' means not connected.
      if (connection.state !== 'idle') renewLogin(connection, login);
    }
  }

  tick(): void {
    this.gates.tick();
    // The shared pool returns the servers whose replies are overdue.
    this.dedicated.tick(this.pool.tick());
  }

  destroy(): void {
    this.pool.destroy();
    this.dedicated.destroy();
    this.gates.destroy();
  }
}

type ConnectionOptions = ReturnType<typeof createConnectionOptions>;

function createConnectionOptions(parts: ServingLoopParts, getContexts: () => PortContexts) {
  const { options, counters, logger } = parts;
  // The `run_id` that a local master must report, so that one that has restarted without its data is not used.
  const getExpectedRunId = (address: NodeAddress) => getContexts().cluster.owners.runs.get(address);
  return {
    getEndpoint: (address: NodeAddress) =>
      getContexts().peers.has(address)
        ? createPeerEndpoint(parts)
        : (findReadProxyEndpoint(parts, address) ?? {
            ...createServerEndpoint(parts, address, getContexts().serverKind),
            getExpectedRunId,
          }),
    connectTimeoutMs: options.backendConnectTimeoutMs,
    timeouts: new BackendTimeouts(options),
    retryDelayMs: options.backendRetryDelayMs,
    // If connecting fails, commands wait for the server instead of failing at once.
    mayWait: true,
    resendBytesMax: options.backendResendBytesMax,
    redirectBytesMax: options.redirectBytesMax,
    queuedBytesMax: options.backendQueuedBytesMax,
    readerWaitMs: options.outputWaitMs,
    pendingMax: options.backendPendingMax,
    counters,
    logger,
  };
}

/** Returns one event loop's equal share of a limit, at least 1. */
function divideAmongLoops(count: number, loopCount: number): number {
  return Math.max(1, Math.floor(count / loopCount));
}
