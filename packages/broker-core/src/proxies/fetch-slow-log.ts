// A proxy that is asked for the caller of a command confirms whether a client has sent it. So the broker asks only about
// entries that proxies have returned, and nothing from the request reaches a proxy but the count.
import type { RouteResponse, SlowCommand, StoredCluster } from '@undermoon/broker-api';
import {
  encodeSlowEntries,
  parseSlowEntries,
  REDACTED_ARGUMENT,
  type NodeAddress,
  type SlowEntry,
} from '@undermoon/cluster-meta';
import { mapInBatches } from './proxy-command.ts';
import type { ProxyGateway } from './proxy-gateway.ts';

type Entry = SlowEntry & { readonly proxy: NodeAddress };
type Failures = RouteResponse<'slowLog'>['failures'];
type QueryProxies = (args: string[], onEntries: (entries: Entry[]) => void) => Promise<Failures>;

/** The maximum length of any text in an entry. Servers truncate arguments to less than this, but not client names. */
const TEXT_BYTES_MAX = 256;

/** Merges the slow logs of a cluster's proxies, and joins the newest `count` entries with their callers. */
export async function fetchSlowLog(
  { name, proxies }: Pick<StoredCluster, 'name' | 'proxies'>,
  { count, showsValues }: { readonly count: number; readonly showsValues: boolean },
  relay: ProxyGateway['relayKeys'],
): Promise<RouteResponse<'slowLog'>> {
  const queryProxies: QueryProxies = async (args, onEntries) => {
    const failures = await mapInBatches(proxies, async (proxy) => {
      const { reply, failure } = await relay(proxy, name, ['UMCTL', 'SLOWLOG', ...args]);
      const parsed = parseSlowEntries(reply ?? '');
      if (!parsed.ok) return [{ proxy, reason: failure ?? 'its slow log is malformed' }];
      onEntries(parsed.value.map((entry) => ({ ...entry, proxy })));
      return [];
    });
    return failures.flat();
  };
  // Clients can fill the logs, so only the newest entries are kept.
  let newest: readonly Entry[] = [];
  const failures = await queryProxies(['ENTRIES', `${count}`], (entries) => {
    newest = [...newest, ...entries].toSorted(byAge).slice(0, count);
  });
  const joined = await joinCallers(newest, queryProxies);
  const entries = joined.map((entry) => toSlowCommand(entry, showsValues));
  return { entries, failures, proxyCount: proxies.length };
}

/**
 * Asks all proxies which client sent each command. Only the client's own proxy knows, and it may have forwarded the
 * command.
 */
async function joinCallers(
  entries: readonly Entry[],
  queryProxies: QueryProxies,
): Promise<readonly Entry[]> {
  const unknown = entries
    .map((entry, id) => ({ ...entry, id, clientName: '', redactedArgs: undefined }))
    .filter(({ user }) => user === '');
  if (unknown.length === 0) return entries;
  const found = new Map<number, Entry>();
  // Without their callers, the entries are still useful.
  await queryProxies(['CALLERS', encodeSlowEntries(unknown)], (named) => {
    for (const entry of named) found.set(entry.id, entry);
  });
  return entries.map((entry, i) => ({
    ...entry,
    ...found.get(i),
    id: entry.id,
    proxy: entry.proxy,
  }));
}

function byAge(a: Entry, b: Entry): number {
  return b.second - a.second || a.proxy.localeCompare(b.proxy);
}

function toSlowCommand(entry: Entry, showsValues: boolean): SlowCommand {
  const { args, redactedArgs = [REDACTED_ARGUMENT], client, clientName, user, ...rest } = entry;
  return {
    ...rest,
    args: (showsValues ? args : redactedArgs).map(truncate),
    client: truncate(client),
    clientName: truncate(clientName),
    user: truncate(user),
  };
}

function truncate(text: string): string {
  return text.slice(0, TEXT_BYTES_MAX);
}
