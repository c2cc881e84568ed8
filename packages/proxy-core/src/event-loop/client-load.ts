/** What the clients of an event loop did in a tenth of a second. */
export interface ClientLoad {
  readonly bytes: number;
  readonly requests: number;
  readonly reads: number;
  /** How many clients sent something and are still connected. */
  readonly activeClients: number;
}

/** With fewer clients, most of them could be waiting for the same reply, or for the end of the same pause. */
export const ACTIVE_CLIENTS_MIN = 32;
/** Clients send several requests at a time if there are at least so many requests for each read. */
const PIPELINED_REQUESTS = 2;

/** Whether clients send several requests at a time. */
export function isPipelined({ requests, reads }: ClientLoad): boolean {
  return requests >= reads * PIPELINED_REQUESTS;
}

/** Whether many clients send single requests. */
export function isCrowded(load: ClientLoad): boolean {
  return load.activeClients >= ACTIVE_CLIENTS_MIN && !isPipelined(load);
}
