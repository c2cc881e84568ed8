import {
  normalizeRanges,
  parseSlotId,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
} from '@undermoon/slots';
import { NO_TAG, type MigrationMeta, type MigrationTag, type TaggedSlots } from '../migration.ts';
import {
  ADDRESS,
  EPOCH,
  prependPath,
  isJsonObject,
  JsonFieldError,
  objectOf,
  readJson,
  type JsonCodec,
  type JsonOutcome,
} from './form.ts';

const MIGRATION_META = objectOf<MigrationMeta>({
  epoch: ['epoch', EPOCH],
  srcProxyAddress: ['src_proxy_address', ADDRESS],
  srcNodeAddress: ['src_node_address', ADDRESS],
  dstProxyAddress: ['dst_proxy_address', ADDRESS],
  dstNodeAddress: ['dst_node_address', ADDRESS],
});

/** Slot ranges as `[[start, end], …]`. */
export const SLOT_RANGES: JsonCodec<SlotRanges> = { read: readRanges, write: (ranges) => ranges };

export const TAGGED_SLOTS: JsonCodec<TaggedSlots> = objectOf<TaggedSlots>({
  ranges: ['range_list', SLOT_RANGES],
  tag: ['tag', { read: readTag, write: writeTag }],
});

/** Converts tagged slots to their JSON form. */
export function taggedSlotsToJson(slots: TaggedSlots): unknown {
  return TAGGED_SLOTS.write(slots);
}

/** Parses tagged slots and normalizes the ranges. An error names the path of the invalid field. */
export function parseTaggedSlotsJson(value: unknown, path = ''): JsonOutcome<TaggedSlots> {
  return readJson(TAGGED_SLOTS, value, path);
}

function readRanges(value: unknown): SlotRanges {
  if (!Array.isArray(value)) throw new JsonFieldError(value, 'an array');
  if (value.length > SLOT_COUNT) throw new JsonFieldError(value, 'at most as many ranges as slots');
  const ranges: SlotRange[] = [];
  for (const item of value as readonly unknown[]) {
    if (!isRange(item)) {
      throw new JsonFieldError(item, 'a pair of slots [start, end]').within(`[${ranges.length}]`);
    }
    ranges.push(item);
  }
  // All bounds were validated, so normalization cannot fail.
  return normalizeRanges(ranges) ?? [];
}

function isRange(value: unknown): value is SlotRange {
  if (!Array.isArray(value) || value.length !== 2) return false;
  const pair: readonly unknown[] = value;
  return pair.every((slot) => typeof slot === 'number' && parseSlotId(slot) !== null);
}

function readTag(value: unknown): MigrationTag {
  if (value === 'None') return NO_TAG;
  const [key, ...others] = isJsonObject(value) ? Object.keys(value) : [];
  if (!isJsonObject(value) || others.length > 0 || (key !== 'Migrating' && key !== 'Importing')) {
    throw new JsonFieldError(value, '"None", {"Migrating": …} or {"Importing": …}');
  }
  try {
    const meta = MIGRATION_META.read(value[key]);
    return { kind: key === 'Migrating' ? 'migrating' : 'importing', meta };
  } catch (error) {
    throw prependPath(key, error);
  }
}

function writeTag(tag: MigrationTag): unknown {
  if (tag.kind === 'none') return 'None';
  const meta = MIGRATION_META.write(tag.meta);
  return tag.kind === 'migrating' ? { Migrating: meta } : { Importing: meta };
}
