import net from 'node:net';
import { tryRawTransports } from './raw-transports.ts';
import type { Arena } from './slab.ts';
import { DataEventTransports, SharedBufferTransports } from './stream-transport.ts';
import type { SocketKind, TransportFactory } from './transport.ts';

/**
 * Returns the preferred transport, or the next fastest one that works on this runtime. Raw handles are not a public
 * API and must pass a self-test. The shared buffer requires access to the handle of an accepted socket. Data events
 * always work.
 */
export async function chooseTransports(
  preferred: SocketKind,
  arena: Arena,
): Promise<TransportFactory> {
  if (preferred === 'raw-handle') {
    const raw = await tryRawTransports(arena);
    if (raw !== null) return raw;
  }
  if (preferred !== 'data-events' && '_handle' in new net.Socket()) {
    return new SharedBufferTransports(arena);
  }
  return new DataEventTransports();
}
