import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import {
  countSlots,
  normalizeRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
} from '@undermoon/slots';

import { AdminError } from '../errors.ts';
import { querySource, createProbe, type SourceServer } from './source-server.ts';

/**
 * The masters of the Redis Cluster to which a server belongs, in the order of their slots. Null: it belongs to none.
 * @throws AdminError IMPORT when some slot has no master, or is being moved; SOURCE_SLOW when the server does not answer
 */
export async function findClusterMasters(
  server: SourceServer,
): Promise<readonly SourceServer[] | null> {
  const { address } = server;
  const probe = createProbe(server);
  try {
    const info = textOf(await querySource(address, probe, 'INFO', 'server'));
    if (info === null || !/^(redis|server)_mode:cluster/m.test(info)) return null;
    const nodes = textOf(await querySource(address, probe, 'CLUSTER', 'NODES')) ?? '';
    const masters = parseClusterMasters(nodes, address);
    const served = masters.reduce((sum, { slots }) => sum + countSlots(slots), 0);
    if (served < SLOT_COUNT) throw createError(address, 'does not serve all slots');
    if (/\[\d+-[<>]-/.test(nodes)) throw createError(address, 'moves slots: await the end of that');
    return masters.map((master) => ({ ...server, ...master }));
  } finally {
    probe.close();
  }
}

/** The masters with slots in a reply to CLUSTER NODES. `asked`: how the node that replied was reached. */
export function parseClusterMasters(
  nodes: string,
  asked: NodeAddress,
): readonly Pick<SourceServer, 'address' | 'slots'>[] {
  const masters = nodes.split('\n').flatMap((line) => {
    const [, where = '', flags = '', , , , , , ...words] = line.trim().split(' ');
    const slots = parseSlotRanges(words);
    if (!flags.split(',').includes('master') || slots.length === 0) return [];
    // A node that was never met by others does not know its own host.
    const address = flags.includes('myself') ? asked : parseNodeAddress(where.replace(/@.*/, ''));
    return address === null ? [] : [{ address, slots }];
  });
  return masters.toSorted((a, b) => (a.slots[0]?.[0] ?? 0) - (b.slots[0]?.[0] ?? 0));
}

/** Words in brackets are slots on the move. */
function parseSlotRanges(words: readonly string[]): SlotRanges {
  const ranges = words
    .filter((word) => /^\d/.test(word))
    .map((word): SlotRange => {
      const [start = 0, end = start] = word.split('-').map(Number);
      return [start, end];
    });
  return normalizeRanges(ranges) ?? [];
}

function createError(address: NodeAddress, what: string): AdminError {
  return new AdminError('IMPORT', `the Redis Cluster of the source ${address} ${what}`);
}
