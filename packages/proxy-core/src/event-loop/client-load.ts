/** Client traffic on one event loop during a 100 ms period. */
export interface ClientLoad {
  readonly bytes: number;
  readonly requests: number;
  /** Number of socket reads that delivered those bytes and requests. */
  readonly reads: number;
  /** Number of clients that sent data and are still connected. */
  readonly activeClients: number;
}

/** With fewer active clients, most of them could be waiting for the same reply or the same batching pause. */
export const ACTIVE_CLIENTS_MIN = 32;
/** Minimum number of requests per read for traffic to count as pipelined. */
const PIPELINED_REQUESTS = 2;

export function isPipelined({ requests, reads }: ClientLoad): boolean {
  return requests >= reads * PIPELINED_REQUESTS;
}

/** Checks whether many clients are sending requests without pipelining. */
export function isCrowded(load: ClientLoad): boolean {
  return load.activeClients >= ACTIVE_CLIENTS_MIN && !isPipelined(load);
}
