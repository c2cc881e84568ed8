import type { PortKind } from '../routing/connection-label.ts';
import type { SessionFacts } from '../session/session.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';

/** A client that moves to another event loop. */
export interface ClientHandover {
  readonly id: number;
  readonly port: PortKind;
  readonly ageMs: number;
  readonly session: SessionFacts;
  /** The input that was not executed yet. */
  readonly input: Uint8Array;
  readonly connection: AcceptedConnection;
}
