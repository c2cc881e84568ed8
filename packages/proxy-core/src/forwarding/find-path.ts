// Collects the facts about a client from which `choose-path.ts` decides.
import type { Client, ProxyContext } from '../request/context.ts';
import { isInCluster, isReplicated } from '../request/routes.ts';
import { getServerKind } from '../routing/backend-kind.ts';
import {
  choosePath,
  type CommandKind,
  type Mode,
  type Path,
  type PortRules,
  type Spread,
} from './choose-path.ts';
import { isPeerProxy } from './escaped-errors.ts';
import type { RoutingTable } from '../routing/routing-table.ts';

/** Returns the path of a client's command or transaction whose keys are in several slots. */
export function findPath(client: Client, kind: CommandKind, spread: Spread): Path {
  const splits = splitsTransactions(client.context);
  return choosePath(getPortRules(client), getMode(client), kind, spread, splits);
}

/** Returns the spread of keys that are all on the shard of `slot`. */
export function getSpread({ slots, peerStart }: RoutingTable, slot: number): Spread {
  return (slots[slot] ?? -1) >= peerStart ? 'peer' : 'local';
}

/** A part from another proxy is never split again, or proxies could wait for each other. */
function getPortRules(client: Client): PortRules {
  const { splitBy, isStandalone } = client.context;
  if (splitBy === null || isPeerProxy(client)) return 'cluster';
  if (!isStandalone) return 'splitting';
  return isInCluster(client) ? 'forwarding' : 'standalone';
}

export function getMode({ context, session }: Client): Mode {
  if (session.isReader || !context.atomic.isAvailable) return 'unlocked';
  return isReplicated(context) ? 'replicated' : 'async';
}

/** Checks whether the settings allow transactions across shards. They are incompatible with compression. */
export function splitsTransactions({
  options,
  compression,
  servers,
  table,
}: ProxyContext): boolean {
  if (!options.splitTransactions || compression !== null) return false;
  if (options.upstream === null || options.upstreamSplitWrites) return true;
  return servers.length <= 1 && !getServerKind(table).isSingleSlot;
}

/** Checks whether a WATCH, or a command in MULTI, is accepted with its keys on any shards. */
export function acceptsAnyShards(client: Client): boolean {
  return (
    client.session.transaction?.isPacked !== true &&
    findPath(client, 'indivisible-transaction', 'shards') === 'commit'
  );
}
