import { tryRawTransports } from './raw-transports.ts';
import type { Arena } from './slab.ts';
import {
  canAdoptHandles,
  DataEventTransports,
  SharedBufferTransports,
} from './stream-transport.ts';
import type { SocketKind, TransportFactory } from './transport.ts';

/**
 * Returns the preferred transport, or the next fastest one that works on this runtime. Raw handles are not a public
 * API and must pass a self-test. The shared buffer requires sockets that can adopt a handle. Data events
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
  if (preferred !== 'data-events' && canAdoptHandles()) {
    return new SharedBufferTransports(arena);
  }
  return new DataEventTransports();
}
