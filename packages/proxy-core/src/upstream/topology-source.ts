import type { NodeAddress } from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import type { ProxyOptions } from '../options/options.ts';
import type { Upstream } from '../options/upstream-option.ts';
import type { Connector } from '../sockets/connector.ts';

/** The masters of an upstream, and their slots. */
export interface Topology {
  /** `servers` accept any key. `cluster` nodes redirect, and take one slot per command. */
  readonly kind: 'servers' | 'cluster';
  readonly masters: readonly {
    readonly address: NodeAddress;
    readonly slots: SlotRanges;
    /** The replicas to read from. They are listed only if some client reads from replicas. */
    readonly replicas?: readonly NodeAddress[];
  }[];
  /** Slots whose commands wait for the next topology. The source must limit how long they are held. */
  readonly heldSlots?: SlotRanges;
  /**
   * Servers whose replies are withheld from clients, because they may acknowledge writes that the next master lacks.
   */
  readonly fenced?: readonly NodeAddress[];
}

/** Finds and follows the topology of an upstream. It runs on the control loop and only reads from the servers. */
export interface TopologySource {
  /**
   * Resolves after the first call of `onTopology`. Later failures are logged and retried.
   * @throws ProxyError UPSTREAM_UNAVAILABLE if the topology cannot be learned.
   */
  start(onTopology: (topology: Topology) => void): Promise<void>;
  /**
   * Checks the topology soon. Calls are debounced. An event loop requests it with `REFRESH_TOPOLOGY`.
   * @param demoted The address of a master whose connection has turned out to lead to a replica.
   */
  refresh(demoted?: string): void;
  /** Closes all connections. It may be called at any time, also during `start`. */
  stop(): void;
}

/** The dependencies of a `TopologySource`. */
export interface SourceContext {
  readonly upstream: Upstream;
  readonly options: Pick<
    ProxyOptions,
    | 'clock'
    | 'logger'
    | 'backendConnectTimeoutMs'
    | 'backendTimeoutMs'
    | 'upstreamHoldMs'
    | 'upstreamScriptUsers'
    | 'upstreamReadFrom'
    | 'readerAddress'
  >;
  /** Applies TLS and the servers' login. */
  readonly servers: Connector;
}

/** Checks whether any client reads from replicas, so that a source has to list them. */
export function readsFromReplicas(options: SourceContext['options']): boolean {
  return options.upstreamReadFrom !== 'master' || options.readerAddress !== null;
}
