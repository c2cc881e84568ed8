// Parses the three forms of the node table, in RESP2.
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { HostReport } from './judges.ts';

export interface ListedRange {
  readonly start: number;
  readonly end: number;
  /** The master, and then its replicas. */
  readonly addresses: readonly string[];
}

export function parseSlots(reply: RespValue): ListedRange[] {
  return getReplyItems(reply).map((range) => {
    const [start = 0, end = 0] = listValues(range).map(Number);
    const nodes = getReplyItems(range).slice(2);
    return { start, end, addresses: nodes.map((node) => listValues(node).slice(0, 2).join(':')) };
  });
}

export function parseShards(reply: RespValue): ListedRange[] {
  return getReplyItems(reply).flatMap((shard) => {
    const [, slots, , nodes] = getReplyItems(shard);
    if (slots === undefined || nodes === undefined) return [];
    const addresses = getReplyItems(nodes)
      .map(listValues)
      .map((fields) => ['ip', 'port'].map((name) => fields[fields.indexOf(name) + 1]).join(':'));
    const bounds = listValues(slots).map(Number);
    return bounds.flatMap((start, i) =>
      i % 2 === 0 ? { start, end: bounds[i + 1] ?? 0, addresses } : [],
    );
  });
}

/** Leaves out the nodes that are flagged as failed. */
export function parseNodes(reply: RespValue): {
  ranges: ListedRange[];
  connected: HostReport['connected'];
} {
  const connected = (getReplyText(reply) ?? '')
    .trim()
    .split('\n')
    .flatMap((line) => {
      const [id, endpoint = '', flags = '', masterId, ...rest] = line.split(' ');
      const [address = ''] = endpoint.split('@');
      const slots = rest.slice(4).map((range) => range.split('-').map(Number));
      return flags.includes('fail')
        ? []
        : { id, address, isMaster: flags.includes('master'), masterId, slots };
    });
  const ranges = connected.flatMap((master) => {
    const replicas = connected.filter(({ masterId }) => masterId === master.id);
    const addresses = [master, ...replicas].map(({ address }) => address);
    return master.slots.map(([start = 0, end = start]) => ({ start, end, addresses }));
  });
  return { ranges, connected };
}

function listValues(reply: RespValue): string[] {
  return getReplyItems(reply).map((item) => ('value' in item ? String(item.value) : ''));
}
