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
  describeObject,
  EPOCH,
  isJsonObject,
  JsonFieldError,
  namedObject,
  prependPath,
  type JsonCodec,
} from './form.ts';

const MIGRATION_META = namedObject<MigrationMeta>('MigrationMeta', {
  epoch: ['epoch', EPOCH],
  srcProxyAddress: ['src_proxy_address', ADDRESS],
  srcNodeAddress: ['src_node_address', ADDRESS],
  dstProxyAddress: ['dst_proxy_address', ADDRESS],
  dstNodeAddress: ['dst_node_address', ADDRESS],
});

const SLOT = { type: 'integer', minimum: 0, maximum: SLOT_COUNT - 1 };
const RANGE = { type: 'array', prefixItems: [SLOT, SLOT], items: false, minItems: 2, maxItems: 2 };
const RANGES = { description: 'Inclusive slot ranges.', type: 'array', items: RANGE };
const TAGS = [
  { type: 'string', const: 'None' },
  describeObject({ Migrating: MIGRATION_META.jsonSchema }),
  describeObject({ Importing: MIGRATION_META.jsonSchema }),
];

/** Slot ranges as `[[start, end], …]`. */
export const SLOT_RANGES: JsonCodec<SlotRanges> = {
  read: readRanges,
  write: (ranges) => ranges,
  jsonSchema: RANGES,
};

/** Tagged slots. Reading normalizes the ranges. */
export const TAGGED_SLOTS_CODEC: JsonCodec<TaggedSlots> = namedObject<TaggedSlots>('SlotRange', {
  ranges: ['range_list', SLOT_RANGES],
  tag: ['tag', { read: readTag, write: writeTag, jsonSchema: { anyOf: TAGS } }],
});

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
    const expected = '"None", {"Migrating": …} or {"Importing": …}';
    throw new JsonFieldError(key ?? value, expected, typeof (key ?? value) === 'string');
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
