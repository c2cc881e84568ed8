import {
  parseMigrationTask,
  parseNodeAddress,
  type BackendInfo,
  type MigrationTask,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { textOf, type RespValue } from '@undermoon/resp';
import { normalizeRanges, SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';
import type { HeldRoles, HeldServer, ToldRoles } from '../core/state/held-roles.ts';
import { askEach, askProxy } from './ask-proxy.ts';
import { fetchBackends } from './ask-servers.ts';
import { fetchProxyEpoch } from './fetch-epoch.ts';

/** Asks a proxy for the metadata that it has. Null: it does not answer. */
export type AskRoles = (proxy: NodeAddress) => Promise<HeldRoles | null>;

/** Many proxies may be down when a broker starts. One that is alive accepts a connection in much less time. */
const CONNECT_TIMEOUT_MS = 200;

/** Asks a proxy for its epoch, the roles of its Redis servers, and their slots. */
export async function askRoles(
  proxy: NodeAddress,
  controlPassword: string | null = null,
): Promise<HeldRoles | null> {
  const epoch = await fetchProxyEpoch(proxy, controlPassword, CONNECT_TIMEOUT_MS);
  if (epoch === null) return null;
  const [backends, slots] = await Promise.all([
    fetchBackends(proxy, controlPassword),
    askProxy(proxy, ['UMCTL', 'NODESLOTS'], controlPassword),
  ]);
  // undermoon 0.6.2 does not know NODESLOTS, so an error reply only leaves the slots unknown.
  if (backends === null || (!slots.ok && slots.code !== 'ERROR_REPLY')) return null;
  const served = slots.ok ? servedSlots(slots.value) : null;
  return {
    epoch,
    cluster: backends[0]?.clusterName ?? null,
    moves: served?.moves ?? [],
    servers: backends.map((backend) => toHeldServer(backend, served?.nodes ?? null)),
    config: served?.config ?? null,
  };
}

/** Asks several proxies, each once. Those without an answer after `timeoutMs` count as silent. */
export async function rolesOf(
  proxies: Iterable<NodeAddress>,
  ask: AskRoles,
  timeoutMs: number,
): Promise<readonly ToldRoles[]> {
  const endAt = performance.now() + timeoutMs;
  const asked = [...new Set(proxies)];
  const answers = await askEach(asked, async (proxy) =>
    performance.now() < endAt ? ask(proxy) : null,
  );
  return asked.map((proxy, index) => ({ proxy, held: answers[index] ?? null, isNew: false }));
}

interface ServedSlots {
  readonly nodes: ReadonlyMap<NodeAddress, SlotRanges>;
  readonly moves: readonly MigrationTask[];
  readonly config: HeldRoles['config'];
}

function toHeldServer(
  { nodeAddress: node, role, peers: [first] }: BackendInfo,
  served: ServedSlots['nodes'] | null,
): HeldServer {
  const peer = first === undefined ? null : { node: first.nodeAddress, proxy: first.proxyAddress };
  return { node, role, peer, slots: served === null ? null : (served.get(node) ?? []) };
}

/** Of `UMCTL NODESLOTS`: the epoch, each server with its slots, the moves of slots, and the configuration. */
function servedSlots(reply: RespValue): ServedSlots | null {
  const [, list, tasks, settings] = itemsOf(reply);
  if (list === undefined) return null;
  const nodes = new Map<NodeAddress, SlotRanges>();
  for (const item of itemsOf(list)) {
    const [address, ranges] = itemsOf(item).map((value) => textOf(value) ?? '');
    const node = parseNodeAddress(address);
    const slots = rangesOf(ranges ?? '');
    if (node === null || slots === null) return null;
    nodes.set(node, slots);
  }
  const moves = (tasks === undefined ? [] : itemsOf(tasks)).flatMap((item) => {
    const task = parseMigrationTask(textOf(item) ?? '');
    return task.ok ? [task.value] : [];
  });
  return { nodes, moves, config: settings === undefined ? null : pairsOf(settings) };
}

function pairsOf(list: RespValue): (readonly [string, string])[] {
  const words = itemsOf(list).map((word) => textOf(word) ?? '');
  return words.flatMap((name, index) =>
    index % 2 === 0 ? [[name, words[index + 1] ?? ''] as const] : [],
  );
}

function rangesOf(text: string): SlotRanges | null {
  const ranges: SlotRange[] = [];
  for (const word of text.split(' ')) {
    const found = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(word);
    const start = Number(found?.[1] ?? SLOT_COUNT);
    const end = Number(found?.[2] ?? start);
    if (start > end || end >= SLOT_COUNT) return null;
    ranges.push([start, end]);
  }
  return normalizeRanges(ranges);
}

function itemsOf(value: RespValue): readonly RespValue[] {
  return value.type === 'array' ? value.items : [];
}
