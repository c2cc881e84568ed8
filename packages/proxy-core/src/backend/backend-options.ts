import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { BackendEndpoint } from './backend-endpoint.ts';
import type { ConnectionGate } from './connection-gate.ts';
import type { ServerLimits } from './server-limits.ts';
import type { Binding } from '../protocol/binding.ts';
import type { RoundTrip } from '../stats/traffic-meter.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';

/** The fixed settings of one `BackendConnection`. */
export interface BackendOptions extends BackendEndpoint {
  readonly address: NodeAddress;
  readonly protocol: 2 | 3;
  /** The database and the user that the handshake selects. */
  readonly binding: Binding;
  readonly connectTimeoutMs: number;
  readonly timeouts: BackendTimeouts;
  /** The delay after a failed connection attempt. It grows with each further failure. */
  readonly retryDelayMs: number;
  /** False if commands fail as soon as connecting fails, instead of waiting for the server. */
  readonly mayWait: boolean;
  /** Maximum bytes of in-flight commands to retain, so that reads can be resent after a connection loss. */
  readonly resendBytesMax: number;
  /** Reading from clients pauses while more than this many bytes are retained in case of a redirect. */
  readonly redirectBytesMax: number;
  /**
   * Enforces the server's time-limited right to act as a master. `null` for other proxies and for the proxy's own
   * commands.
   */
  readonly gate: ConnectionGate | null;
  /** The limits at which an upstream server would close a shared connection. Unset for other connections. */
  readonly serverLimits?: ServerLimits | undefined;
  /** Common to a backend's shared connections, because one may carry only slow commands. Unset for the others. */
  readonly roundTrip?: RoundTrip;
  /** Connections with the same name keep their writes in order (see `arrival-order.ts`). Unset if it has no clients. */
  readonly shardName?: string | undefined;
  /** True if the connection carries the commands of the transactions that hold the locks. */
  readonly ignoresLocks?: boolean;
  /** True if clients do not share the connection. Its in-flight commands are never resent on a new connection. */
  readonly isDedicated: boolean;
  /** Reading from clients pauses while more than this many bytes are queued for the socket. */
  readonly queuedBytesMax: number;
  /** Maximum time for which one slow client may pause this connection during an oversized reply. */
  readonly readerWaitMs: number;
  /** Reading from clients pauses while more than this many replies are pending. */
  readonly pendingMax: number;
  /** The event loop's statistics, indexed by the constants of `stats/loop-counters.ts`. */
  readonly counters: Float64Array;
  readonly logger: Logger;
}
