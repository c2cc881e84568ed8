import { parseNodeAddress } from '@undermoon/cluster-meta';
import { rejectUnknownOptions } from '@undermoon/runtime';
import type { TransferEndpoint } from '../protocol/server-link.ts';

const ENDPOINT_NAMES = {
  address: 0,
  socketPath: 0,
  tls: 0,
  credentials: 0,
  runId: 0,
  gate: 0,
} satisfies Record<keyof TransferEndpoint, 0>;

/** Throws INVALID_OPTION for an unknown field or a malformed address. `path` is the name of the option. */
export function validateEndpoint(endpoint: TransferEndpoint, path: string): void {
  rejectUnknownOptions(endpoint, ENDPOINT_NAMES, path);
  if (parseNodeAddress(endpoint.address) !== null) return;
  throw Object.assign(new RangeError(`${path}.address must be host:port`), {
    code: 'INVALID_OPTION',
  });
}
