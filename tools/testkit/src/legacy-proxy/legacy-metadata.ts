type Ranges = readonly (readonly [number, number])[];

/** A slot range list as it appears in metadata and in migration commands between proxies. */
export interface TaggedSlots {
  readonly tag: 'MIGRATING' | 'IMPORTING' | null;
  readonly ranges: Ranges;
  /** The number of ranges, followed by the ranges. */
  readonly list: string;
  /** For tagged slots: the epoch, source proxy, source server, destination proxy and destination server. */
  readonly meta: readonly string[];
}

export interface LegacyMetadata {
  readonly epoch: number;
  readonly cluster: string;
  readonly entries: readonly (TaggedSlots & {
    readonly address: string;
    readonly isLocal: boolean;
  })[];
}

const CRC = Uint16Array.from({ length: 256 }, (_, byte) => {
  let sum = byte << 8;
  for (let bit = 0; bit < 8; bit++) sum = (sum << 1) ^ ((sum & 0x8000) === 0 ? 0 : 0x1021);
  return sum;
});

/** Parses the arguments of an uncompressed SETCLUSTER. Ignores the CONFIG section. */
export function parseLegacyMetadata([
  ,
  epoch,
  ,
  cluster = '',
  ...args
]: readonly string[]): LegacyMetadata {
  const entries = [];
  let isLocal = true;
  for (let address = args.shift(); address !== undefined; address = args.shift()) {
    if (address === 'CONFIG') break;
    if (address === 'PEER') isLocal = false;
    else entries.push({ ...takeSlots(args), address, isLocal });
  }
  return { epoch: Number(epoch), cluster, entries };
}

/** Consumes one slot range list from the front of `args`. */
export function takeSlots(args: string[]): TaggedSlots {
  const first = args[0]?.toUpperCase();
  const tag = first === 'MIGRATING' || first === 'IMPORTING' ? first : null;
  if (tag !== null) args.shift();
  const list = args.splice(0, 1 + Number(args[0]));
  const ranges = list.slice(1).map((range) => {
    const [start, end] = range.split('-');
    return [Number(start), Number(end)] as const;
  });
  return { tag, ranges, list: list.join(' '), meta: tag === null ? [] : args.splice(0, 5) };
}

export function covers({ ranges }: TaggedSlots, slot: number): boolean {
  return ranges.some(([start, end]) => slot >= start && slot <= end);
}

export function computeSlot(key: Buffer): number {
  const open = key.indexOf(0x7b);
  const close = open < 0 ? -1 : key.indexOf(0x7d, open);
  let sum = 0;
  for (const byte of close > open + 1 ? key.subarray(open + 1, close) : key) {
    sum = ((sum << 8) & 0xffff) ^ (CRC[(sum >> 8) ^ byte] ?? 0);
  }
  return sum % 16_384;
}
