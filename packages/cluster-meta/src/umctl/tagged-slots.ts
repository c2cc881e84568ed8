import { normalizeRanges, SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';
import { NO_TAG, type MigrationTag, type TaggedSlots } from '../migration.ts';
import { quote } from '../quote.ts';
import { ArgsError, type ArgCursor } from './arg-cursor.ts';

/** Appends `[MIGRATING|IMPORTING] <n> <s>-<e>*n [<epoch> <src…> <dst…>]`. */
export function pushTaggedSlots(args: string[], { ranges, tag }: TaggedSlots): void {
  if (tag.kind !== 'none') args.push(tag.kind === 'migrating' ? 'MIGRATING' : 'IMPORTING');
  args.push(String(ranges.length));
  for (const [start, end] of ranges) args.push(`${start}-${end}`);
  if (tag.kind === 'none') return;
  const { epoch, srcProxyAddress, srcNodeAddress, dstProxyAddress, dstNodeAddress } = tag.meta;
  args.push(String(epoch), srcProxyAddress, srcNodeAddress, dstProxyAddress, dstNodeAddress);
}

/** Reverses `pushTaggedSlots`. The tag is case-insensitive, and ranges may be in any order. */
export function readTaggedSlots(cursor: ArgCursor): TaggedSlots {
  const kind = readTagKind(cursor);
  const ranges = readRanges(cursor);
  if (kind === 'none') return { ranges, tag: NO_TAG };
  const meta = {
    epoch: cursor.epoch(),
    srcProxyAddress: cursor.address('source proxy address'),
    srcNodeAddress: cursor.address('source node address'),
    dstProxyAddress: cursor.address('destination proxy address'),
    dstNodeAddress: cursor.address('destination node address'),
  };
  return { ranges, tag: { kind, meta } };
}

function readTagKind(cursor: ArgCursor): MigrationTag['kind'] {
  const arg = cursor.peek();
  if (arg === undefined || !/^(?:migrating|importing)$/i.test(arg)) return 'none';
  cursor.next();
  return /^m/i.test(arg) ? 'migrating' : 'importing';
}

function readRanges(cursor: ArgCursor): SlotRanges {
  const count = cursor.count('slot range count', 1);
  if (count > SLOT_COUNT) {
    throw new ArgsError(`slot range count ${count}: exceeds the number of slots`);
  }
  const ranges: SlotRange[] = [];
  for (let i = 0; i < count; i++) {
    const arg = cursor.next() ?? '';
    const match = /^(\d{1,20})-(\d{1,20})$/.exec(arg);
    if (match === null) throw new ArgsError(`slot range ${quote(arg)}: not start-end`);
    const [start, end] = [Number(match[1]), Number(match[2])];
    if (Math.max(start, end) >= SLOT_COUNT) {
      const reason = `out of range (the last slot is ${SLOT_COUNT - 1})`;
      throw new ArgsError(`slot range ${quote(arg)}: ${reason}`);
    }
    ranges.push([start, end]);
  }
  // All bounds were validated, so normalization cannot fail.
  return normalizeRanges(ranges) ?? [];
}
