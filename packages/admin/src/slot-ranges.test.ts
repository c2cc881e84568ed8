import { parseEpoch, type MigrationTag, type TaggedSlots } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { address } from '../test/snapshots.ts';
import {
  getOwnedSlots,
  countTaggedSlots,
  getNodeMigrations,
  formatSlotsWithMigrations,
  formatSlots,
} from './slot-ranges.ts';

const META = {
  epoch: parseEpoch(3)!,
  srcProxyAddress: address('h:1'),
  srcNodeAddress: address('h:11'),
  dstProxyAddress: address('h:2'),
  dstNodeAddress: address('h:21'),
};

function tagged(kind: MigrationTag['kind'], ranges: TaggedSlots['ranges']): TaggedSlots {
  return { ranges, tag: kind === 'none' ? { kind } : { kind, meta: META } };
}

it('sorts ranges and merges adjacent ones', () => {
  const slots = [
    tagged('migrating', [[10, 19]]),
    tagged('none', [
      [0, 9],
      [30, 30],
    ]),
  ];
  expect(formatSlots(slots)).toBe('0-19 30');
  expect(formatSlots([])).toBe('');
});

it('attributes migrating slots to their source', () => {
  const leaving = [tagged('none', [[0, 9]]), tagged('migrating', [[10, 19]])];
  const arriving = [tagged('importing', [[10, 19]])];
  expect(countTaggedSlots(getOwnedSlots(leaving))).toBe(20);
  expect(countTaggedSlots(getOwnedSlots(arriving))).toBe(0);
  const move = { slots: '10-19', slotCount: 10 };
  expect(getNodeMigrations(leaving)).toEqual([{ ...move, direction: 'to', node: 'h:21' }]);
  expect(getNodeMigrations(arriving)).toEqual([{ ...move, direction: 'from', node: 'h:11' }]);
  expect(formatSlotsWithMigrations('0-19', getNodeMigrations(leaving))).toBe(
    '0-19 (10-19 to h:21)',
  );
  expect(formatSlotsWithMigrations('', getNodeMigrations(arriving))).toBe('(10-19 from h:11)');
  expect(formatSlotsWithMigrations('', [])).toBe('');
});
