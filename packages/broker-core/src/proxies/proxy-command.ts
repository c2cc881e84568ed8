import { getControlTarget, type NodeAddress } from '@undermoon/cluster-meta';
import { RedisControlClient, type ControlResult } from '@undermoon/resp/node';
import { explainTlsError, type Clock, type Logger } from '@undermoon/runtime';
import type { Secret, TlsContext } from '@undermoon/runtime/node';

type CommandFailure = Extract<ControlResult, { readonly ok: false }>;

/** The login and the certificates for connections to proxies. */
export interface ProxyAccess {
  readonly controlPassword?: Secret | null;
  readonly tls?: TlsContext;
  /** Called when a command fails. */
  readonly onFailure?: (proxy: NodeAddress, failure: CommandFailure) => void;
}

/** Maximum number of proxies queried concurrently. */
export const BATCH_SIZE = 64;

const TIMEOUT_MS = 1000;
const REJECTION_LOG_INTERVAL_MS = 10_000;
const REPLY_BYTES_MAX = 16 * 1024 * 1024;

/** Sends one command to a proxy over a new connection, after logging in with the control password if there is one. */
export async function sendProxyCommand(
  address: NodeAddress,
  args: readonly string[],
  access: ProxyAccess,
  connectTimeoutMs?: number,
): Promise<ControlResult> {
  const client = createProxyClient(address, access, connectTimeoutMs);
  const result = await client.call(args);
  client.destroy();
  if (!result.ok) access.onFailure?.(address, result);
  return result;
}

/** Returns the reason if a command failed because of a password or a certificate, and otherwise `null`. */
export function explainRejection({ code, message }: CommandFailure): string | null {
  const isRejected = code === 'AUTH_REFUSED' || /\b(?:NOAUTH|TLS required)\b/.test(message);
  return explainTlsError(message) ?? (isRejected ? message : null);
}

/** Creates an `onFailure` that logs wrong credentials, because callers treat such a proxy like one that is down. */
export function createRejectionLog(
  logger: Logger,
  clock: Clock,
): NonNullable<ProxyAccess['onFailure']> {
  let loggedAt = -Infinity;
  return (proxy, failure) => {
    const reason = explainRejection(failure);
    if (reason === null || clock.monotonicMs() - loggedAt < REJECTION_LOG_INTERVAL_MS) return;
    loggedAt = clock.monotonicMs();
    logger.error(
      { proxy, reason },
      'cannot log in to a proxy, which blocks failovers; check control_password and TLS',
    );
  };
}

/** Creates a client that logs in to a proxy. The caller destroys it. */
export function createProxyClient(
  address: NodeAddress,
  { controlPassword, tls }: ProxyAccess,
  connectTimeoutMs: number = TIMEOUT_MS,
  commandTimeoutMs: number = TIMEOUT_MS,
): RedisControlClient {
  const password = controlPassword?.current ?? null;
  return new RedisControlClient({
    ...getControlTarget(address, password !== null),
    credentials: password === null ? null : { username: 'undermoon', password },
    tls: tls?.peerOptions,
    // The time limit includes the handshake, which a busy proxy may be slow to complete.
    connectTimeoutMs: tls?.peerOptions ? Math.max(connectTimeoutMs, TIMEOUT_MS) : connectTimeoutMs,
    commandTimeoutMs,
    replyBytesMax: REPLY_BYTES_MAX,
  });
}

/** Calls `request` for each item in batches of `BATCH_SIZE`, and returns the results in order. */
export async function mapInBatches<Q, A>(
  items: readonly Q[],
  request: (item: Q) => Promise<A>,
): Promise<A[]> {
  const results: A[] = [];
  for (let from = 0; from < items.length; from += BATCH_SIZE) {
    const batch = items.slice(from, from + BATCH_SIZE);
    results.push(...(await Promise.all(batch.map((item) => request(item)))));
  }
  return results;
}
