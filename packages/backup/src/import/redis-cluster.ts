import { AdminError } from '@undermoon/admin';
import { parseNodeAddress, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import {
  countSlots,
  normalizeRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
} from '@undermoon/slots';

import { querySource, createProbe, type SourceServer } from './source-server.ts';

/**
 * Discovers the masters of the Redis Cluster that a server belongs to.
 * @returns The masters in slot order, or `null` for a standalone server.
 * @throws AdminError IMPORT if a slot is unassigned or migrating, or SOURCE_SLOW if the server does not reply
 */
export async function findClusterMasters(
  server: SourceServer,
): Promise<readonly SourceServer[] | null> {
  const { address } = server;
  const probe = createProbe(server);
  try {
    const info = getReplyText(await querySource(address, probe, 'INFO', 'server'));
    if (info === null || !/^(redis|server)_mode:cluster/m.test(info)) return null;
    const nodes = getReplyText(await querySource(address, probe, 'CLUSTER', 'NODES')) ?? '';
    const masters = parseClusterMasters(nodes, address);
    const served = masters.reduce((sum, { slots }) => sum + countSlots(slots), 0);
    if (served < SLOT_COUNT) throw createError(address, 'does not serve all slots');
    if (/\[\d+-[<>]-/.test(nodes))
      throw createError(address, 'is resharding. Wait until it has finished');
    return masters.map((master) => ({ ...server, ...master }));
  } finally {
    probe.close();
  }
}

/** Parses the masters that own slots from a CLUSTER NODES reply. `queried` is the address of the node that sent it. */
export function parseClusterMasters(
  nodes: string,
  queried: NodeAddress,
): readonly Pick<SourceServer, 'address' | 'slots'>[] {
  const masters = nodes.split('\n').flatMap((line) => {
    const [, endpoint = '', flags = '', , , , , , ...fields] = line.trim().split(' ');
    const slots = parseSlotRanges(fields);
    if (!flags.split(',').includes('master') || slots.length === 0) return [];
    // A node that has never met another node does not know its own IP address.
    const address = flags.includes('myself')
      ? queried
      : parseNodeAddress(endpoint.replace(/@.*/, ''));
    return address === null ? [] : [{ address, slots }];
  });
  return masters.toSorted((a, b) => (a.slots[0]?.[0] ?? 0) - (b.slots[0]?.[0] ?? 0));
}

/** Skips entries in brackets, which describe migrating slots. */
function parseSlotRanges(fields: readonly string[]): SlotRanges {
  const ranges = fields
    .filter((field) => /^\d/.test(field))
    .map((field): SlotRange => {
      const [start = 0, end = start] = field.split('-').map(Number);
      return [start, end];
    });
  return normalizeRanges(ranges) ?? [];
}

function createError(address: NodeAddress, problem: string): AdminError {
  return new AdminError('IMPORT', `the source Redis Cluster at ${address} ${problem}`);
}
