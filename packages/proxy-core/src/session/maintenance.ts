// What a client knows about planned work: the maintenance notifications that it has had, and the age of its slot map.
import type { Buffer } from 'node:buffer';

/** The push that announces the start (`SMIGRATING`) or end (`SMIGRATED`) of a slot migration. */
export interface Notification {
  readonly push: Buffer;
  /** Set for `SMIGRATING`. */
  readonly isStart: boolean;
}

/** Whether a client wants `MOVING` with an address, wants it without one, has been sent it, or does not want it. */
export type MovingState = 'address' | 'reconnect' | 'sent' | 'off';

export class Maintenance {
  /** The state of the `MOVING` notification, which asks a client to reconnect elsewhere. */
  moving: MovingState = 'off';
  /**
   * Set once the client has used WATCH or switched databases after its handshake, and may do so again at any moment.
   * It is then not sent `MOVING`, which would make it lose that state.
   */
  isStateful = false;
  /** Set while the client uses longer timeouts: it has been sent `SMIGRATING`, but not `SMIGRATED`. */
  isRelaxed = false;
  /** The notifications that wait for the next command. Not `null` exactly while `SLOW_PATH.NOTIFICATIONS` is set. */
  deferred: Notification[] | null = null;
  /** The monotonic time at which the client connected, or last read the slot map. See `new-proxies.ts`. */
  slotMapMs: number = Infinity;
  hasReadSlotMap = false;
  /** When the client was last told to read the slot map. */
  refreshedMs: number = -Infinity;

  reset(): void {
    this.moving = 'off';
  }
}
