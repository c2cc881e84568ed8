import { Buffer } from 'node:buffer';
import { hostOf, portOf, type NodeAddress } from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';

/** Slots that another proxy has taken over from this one, while the metadata does not say so yet. */
export interface Departure {
  /** It is different for each move of the cluster, whichever proxy tells of it. */
  readonly id: number;
  readonly ranges: SlotRanges;
  readonly to: NodeAddress;
}

/**
 * The push that tells a client where slots have gone: `SMIGRATED`, a number, and a list of sources, destinations and slots.
 * `clientHost`: the host by which clients know all proxies; null: they know them by their addresses.
 */
export function departurePush(
  { id, ranges, to }: Departure,
  from: NodeAddress,
  clientHost: string | null,
): Buffer {
  const shown = (address: NodeAddress): string =>
    `${clientHost ?? hostOf(address)}:${portOf(address)}`;
  const slots = ranges.map(([start, end]) => (start === end ? `${start}` : `${start}-${end}`));
  const texts = [shown(from), shown(to), slots.join(',')].map(
    (text) => `$${Buffer.byteLength(text)}\r\n${text}\r\n`,
  );
  return Buffer.from(`>3\r\n$9\r\nSMIGRATED\r\n:${id}\r\n*1\r\n*3\r\n${texts.join('')}`);
}
