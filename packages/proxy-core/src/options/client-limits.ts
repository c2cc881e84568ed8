import type { OutputLimit } from '@undermoon/cluster-meta';
import type { ProxyOptions } from './options.ts';

/** The limits on the memory of clients, which CONFIG SET can change too. */
export interface ClientLimits {
  /** `maxmemory-clients` in bytes. Negative for a percentage of `maxmemory`, and 0 for no limit. */
  readonly maxmemoryClients: number;
  /** The classes of `client-output-buffer-limit`. Until it is set, `hardBytes` is -1 and `outputBytesMax` applies. */
  readonly normalOutput: OutputLimit;
  readonly pubsubOutput: OutputLimit;
  /** The maximum size of one command: `client-query-buffer-limit`. */
  readonly queryBufferBytesMax: number;
  /** The maximum size of one argument: `proto-max-bulk-len`. */
  readonly bulkBytesMax: number;
}

/** Returns the client limits that apply until CONFIG SET changes them. */
export function getClientLimits(options: ProxyOptions): ClientLimits {
  const { maxmemoryClients, queryBufferBytesMax, outputSoftBytes, outputSoftMs } = options;
  const output = { hardBytes: -1, softBytes: outputSoftBytes, softMs: outputSoftMs };
  return {
    maxmemoryClients,
    normalOutput: output,
    pubsubOutput: output,
    queryBufferBytesMax,
    bulkBytesMax: options.limits.bulkBytesMax,
  };
}
