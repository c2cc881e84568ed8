import type { PortKind } from '../routing/connection-label.ts';
import type { SessionSnapshot } from '../session/session.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';

/** The state of a client that is being moved to another event loop. */
export interface ClientHandover {
  readonly id: number;
  readonly port: PortKind;
  readonly ageMs: number;
  readonly session: SessionSnapshot;
  /** Input that has not been executed yet. */
  readonly input: Uint8Array;
  readonly connection: AcceptedConnection;
}
