import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { BackendEndpoint } from './backend-endpoint.ts';
import type { ConnectionGate } from './connection-gate.ts';
import type { ServerLimits } from './server-limits.ts';
import type { Binding } from '../protocol/binding.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';

export interface BackendOptions extends BackendEndpoint {
  readonly address: NodeAddress;
  readonly protocol: 2 | 3;
  /** The binding that the handshake establishes. */
  readonly binding: Binding;
  readonly connectTimeoutMs: number;
  readonly timeouts: BackendTimeouts;
  readonly retryDelayMs: number;
  /** False if commands fail as soon as connecting fails, instead of waiting for the server. */
  readonly mayWait: boolean;
  /** Maximum bytes of in-flight commands to retain, so that reads can be resent after a connection loss. */
  readonly resendBytesMax: number;
  /** Reading from clients pauses while more than this many bytes are retained in case of a redirect. */
  readonly redirectBytesMax: number;
  /** Enforces the server's permit, or `null` for other proxies and for the proxy's own commands. */
  readonly gate: ConnectionGate | null;
  /** Set for a shared connection to an upstream server. */
  readonly serverLimits?: ServerLimits | undefined;
  /** True for a dedicated connection. Its in-flight commands are never resent on a new connection. */
  readonly isDedicated: boolean;
  /** Reading from clients pauses while more than this many bytes are queued for the socket. */
  readonly queuedBytesMax: number;
  /** Maximum time for which one slow client may pause this connection during an oversized reply. */
  readonly readerWaitMs: number;
  /** Reading from clients pauses while more than this many replies are pending. */
  readonly pendingMax: number;
  readonly counters: Float64Array;
  readonly logger: Logger;
}
