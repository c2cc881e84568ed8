import { Buffer } from 'node:buffer';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';

/** Slots that have migrated from this proxy to another one, before the metadata reflects it. */
export interface Departure {
  /** Unique for each migration in the cluster, regardless of which proxy reports it. */
  readonly id: number;
  readonly ranges: SlotRanges;
  readonly to: NodeAddress;
}

/**
 * Encodes the `SMIGRATED` push message: a sequence number and a list of (source, destination, slots) entries.
 * @param clientHost The host name that clients use for all proxies, or `null` if they use the proxies' addresses.
 */
export function encodeMigratedPush(
  { id, ranges, to }: Departure,
  from: NodeAddress,
  clientHost: string | null,
): Buffer {
  const formatAddress = (address: NodeAddress): string =>
    `${clientHost ?? getAddressHost(address)}:${getAddressPort(address)}`;
  const slots = ranges.map(([start, end]) => (start === end ? `${start}` : `${start}-${end}`));
  const texts = [formatAddress(from), formatAddress(to), slots.join(',')].map(
    (text) => `$${Buffer.byteLength(text)}\r\n${text}\r\n`,
  );
  return Buffer.from(`>3\r\n$9\r\nSMIGRATED\r\n:${id}\r\n*1\r\n*3\r\n${texts.join('')}`);
}
