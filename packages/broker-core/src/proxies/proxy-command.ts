import type { NodeAddress } from '@undermoon/cluster-meta';
import { RedisControlClient, type ControlResult } from '@undermoon/resp/node';
import type { Secret, TlsContext } from '@undermoon/runtime/node';

/** The login and the certificates for connections to proxies. */
export interface ProxyAccess {
  readonly controlPassword?: Secret | null;
  readonly tls?: TlsContext;
}

/** Maximum number of proxies queried concurrently. */
export const BATCH_SIZE = 64;

const TIMEOUT_MS = 1000;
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
  return result;
}

/** Creates a client that logs in to a proxy. The caller destroys it. */
export function createProxyClient(
  address: NodeAddress,
  { controlPassword, tls }: ProxyAccess,
  connectTimeoutMs: number = TIMEOUT_MS,
): RedisControlClient {
  const password = controlPassword?.current ?? null;
  return new RedisControlClient({
    address,
    credentials: password === null ? null : { username: 'undermoon', password },
    tls: tls?.peerOptions,
    // The time limit includes the handshake, which a busy proxy may be slow to complete.
    connectTimeoutMs: tls?.peerOptions ? Math.max(connectTimeoutMs, TIMEOUT_MS) : connectTimeoutMs,
    commandTimeoutMs: TIMEOUT_MS,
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
