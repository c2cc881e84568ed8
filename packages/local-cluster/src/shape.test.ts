import { parseClusterName } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { resolveTarget } from './shape.ts';

it('offers to convert a cluster of chunks instead of scaling it', () => {
  const name = parseClusterName('demo')!;
  const info = { name, nodeNumber: 4, nodeNumberWithSlots: 4, isMigrating: false };
  expect(() => resolveTarget({ shards: 4 }, info)).toThrow('"undermoon cluster convert demo"');
});
