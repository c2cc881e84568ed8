import type { NodeAddress, TaggedSlots } from '@undermoon/cluster-meta';
import { countSlots, formatRanges, normalizeRanges } from '@undermoon/slots';

/** A running slot migration, as seen from one of its two Redis servers. */
export interface NodeMigration {
  readonly slots: string;
  readonly slotCount: number;
  /** Whether they leave this server or arrive at it. */
  readonly direction: 'to' | 'from';
  /** The Redis server at the other end. */
  readonly node: NodeAddress;
}

/** Formats slots as sorted ranges, such as `0-8191 9000`. */
export function formatSlots(slots: readonly Pick<TaggedSlots, 'ranges'>[]): string {
  return formatRanges(normalizeRanges(slots.flatMap(({ ranges }) => ranges)) ?? []);
}

/** Counts the slots in some ranges. */
export function countTaggedSlots(slots: readonly TaggedSlots[]): number {
  return slots.reduce((sum, { ranges }) => sum + countSlots(ranges), 0);
}

/** Returns the slots that a server owns. Slots that it is importing still belong to their source. */
export function getOwnedSlots(slots: readonly TaggedSlots[]): readonly TaggedSlots[] {
  return slots.filter(({ tag }) => tag.kind !== 'importing');
}

/** Lists the migrations among a server's slots. */
export function getNodeMigrations(slots: readonly TaggedSlots[]): NodeMigration[] {
  return slots.flatMap((tagged): NodeMigration[] => {
    const { tag } = tagged;
    if (tag.kind === 'none') return [];
    const isLeaving = tag.kind === 'migrating';
    return [
      {
        slots: formatSlots([tagged]),
        slotCount: countTaggedSlots([tagged]),
        direction: isLeaving ? 'to' : 'from',
        node: isLeaving ? tag.meta.dstNodeAddress : tag.meta.srcNodeAddress,
      },
    ];
  });
}

/** Formats owned and migrating slots, such as `0-8191 (4096-8191 to 127.0.0.1:8005)`. */
export function formatSlotsWithMigrations(
  slots: string,
  migrations: readonly NodeMigration[],
): string {
  const parts = migrations.map(
    (migration) => `(${migration.slots} ${migration.direction} ${migration.node})`,
  );
  return [slots, ...parts].filter((part) => part !== '').join(' ');
}
