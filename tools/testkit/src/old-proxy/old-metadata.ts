type Ranges = readonly (readonly [number, number])[];

/** Slots as metadata and the questions between proxies name them. */
export interface TaggedSlots {
  readonly tag: 'MIGRATING' | 'IMPORTING' | null;
  readonly ranges: Ranges;
  /** The number of ranges, and the ranges. */
  readonly list: string;
  /** With a tag: the epoch, then proxy and server of the source, then those of the destination. */
  readonly meta: readonly string[];
}

export interface OldMetadata {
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

/** Reads the words behind SETCLUSTER, which must not be compressed. The configuration is left out. */
export function parseOldMetadata([
  ,
  epoch,
  ,
  cluster = '',
  ...words
]: readonly string[]): OldMetadata {
  const entries = [];
  let isLocal = true;
  for (let address = words.shift(); address !== undefined; address = words.shift()) {
    if (address === 'CONFIG') break;
    if (address === 'PEER') isLocal = false;
    else entries.push({ ...takeSlots(words), address, isLocal });
  }
  return { epoch: Number(epoch), cluster, entries };
}

/** Removes the words of one list of slots from the front. */
export function takeSlots(words: string[]): TaggedSlots {
  const first = words[0]?.toUpperCase();
  const tag = first === 'MIGRATING' || first === 'IMPORTING' ? first : null;
  if (tag !== null) words.shift();
  const list = words.splice(0, 1 + Number(words[0]));
  const ranges = list.slice(1).map((range) => {
    const [start, end] = range.split('-');
    return [Number(start), Number(end)] as const;
  });
  return { tag, ranges, list: list.join(' '), meta: tag === null ? [] : words.splice(0, 5) };
}

export function covers({ ranges }: TaggedSlots, slot: number): boolean {
  return ranges.some(([start, end]) => slot >= start && slot <= end);
}

export function slotOf(key: Buffer): number {
  const open = key.indexOf(0x7b);
  const close = open < 0 ? -1 : key.indexOf(0x7d, open);
  let sum = 0;
  for (const byte of close > open + 1 ? key.subarray(open + 1, close) : key) {
    sum = ((sum << 8) & 0xffff) ^ (CRC[(sum >> 8) ^ byte] ?? 0);
  }
  return sum % 16_384;
}
