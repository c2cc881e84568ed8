import type { BackendKind } from '../routing/backend-kind.ts';

/**
 * Time without a reply after which a server or another proxy is probed on a separate connection. All connections of
 * an event loop share this object, so that it can be changed at runtime.
 */
export interface ReplyTimeout {
  ms: number;
}

/** A server running one slow command is unresponsive on all connections, so it gets this multiple of the timeout. */
const SERVER_TIMEOUT_FACTOR = 5;
/** Another proxy responds to probes while its servers are busy, but has to wait for them too. */
const PEER_TIMEOUT_FACTOR = 100;

/** Returns how long a connection may go without a reply before it is closed. */
export function getHardTimeoutMs(options: {
  readonly replyTimeout: ReplyTimeout;
  readonly kind: BackendKind;
}): number {
  const factor = options.kind.isAlwaysResponsive ? PEER_TIMEOUT_FACTOR : SERVER_TIMEOUT_FACTOR;
  return options.replyTimeout.ms * factor;
}
