import { RawClient } from '@undermoon/testkit';

/** Timeout per attempt, so that a frozen node does not delay the measurement. */
const REPLY_TIMEOUT_MS = 100;
const PAUSE_MS = 5;

/** A key whose master is failing. */
export interface AffectedKey {
  readonly key: string;
  /** Addresses of the surviving nodes. */
  readonly addresses: readonly string[];
}

/**
 * Retries a write on all addresses until one accepts it.
 * @returns Milliseconds elapsed from `since` (a `performance.now()` value), or `null` on timeout.
 */
export async function measureOutageMs(
  { key, addresses }: AffectedKey,
  since: number,
  timeoutMs: number,
): Promise<number | null> {
  const clients = new Map<string, RawClient>();
  try {
    while (performance.now() - since < timeoutMs) {
      const attempts = addresses.map((address) => tryWrite(clients, address, key));
      if ((await Promise.all(attempts)).includes(true)) return performance.now() - since;
      await pause(PAUSE_MS);
    }
    return null;
  } finally {
    for (const client of clients.values()) client.reset();
  }
}

async function tryWrite(
  clients: Map<string, RawClient>,
  address: string,
  key: string,
): Promise<boolean> {
  try {
    const client = clients.get(address) ?? (await RawClient.connect(address));
    clients.set(address, client);
    const reply = await Promise.race([client.command('SET', key, '1'), pause(REPLY_TIMEOUT_MS)]);
    if (reply !== null) return reply.type === 'simple' && reply.value === 'OK';
    // Drop the connection, so that a late reply is not mistaken for the next one.
    clients.delete(address);
    client.reset();
  } catch {
    clients.delete(address);
  }
  return false;
}

function pause(ms: number): Promise<null> {
  return new Promise((resolve) => setTimeout(() => resolve(null), ms));
}
