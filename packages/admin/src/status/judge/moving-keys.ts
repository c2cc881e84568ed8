import { createFinding, type Finding } from '../problem.ts';
import type { ShapeInfo } from '../snapshot.ts';

/** Explains why commands wait during a change of the prefix rules. */
export function findMovingKeys({
  cluster,
  movingPrefixes,
}: Pick<ShapeInfo, 'cluster' | 'movingPrefixes'>): Finding[] {
  if (movingPrefixes === undefined) return [];
  const message = `the keys ${movingPrefixes} are moving to their new shards, and commands for them wait`;
  return [createFinding('KEYS_MOVING', 'info', cluster, { cluster, message })];
}
