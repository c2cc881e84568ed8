import { parseServerUsage, type ServerState } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult } from '@undermoon/resp/node';
import { countSlots } from '@undermoon/slots';
import { parseKeyCounts } from '@undermoon/slots/internal';
import { UpstreamClients } from './server-identity.ts';
import type { SourceContext, Topology } from './topology-source.ts';

/** A server that hangs must not make the whole report time out. */
const TIMEOUT_MS = 3000;

/** Describes the masters for UMCTL REPORT. They are queried only on request. */
export class ServerStates {
  readonly #clients: UpstreamClients;
  /** Checks whether the proxy serves a database of the upstream. */
  readonly #isServed: (database: number) => boolean;
  /** The query in flight, which concurrent reports share. */
  #query: Promise<ServerState[]> | null = null;

  constructor(context: SourceContext, isServed: (database: number) => boolean) {
    const timeouts = { connectTimeoutMs: TIMEOUT_MS, commandTimeoutMs: TIMEOUT_MS };
    this.#clients = new UpstreamClients(context, timeouts);
    this.#isServed = isServed;
  }

  /** Never rejects. */
  fetch({ masters }: Topology): Promise<ServerState[]> {
    if (this.#query !== null) return this.#query;
    this.#clients.retain(masters.map(({ address }) => address));
    const states = masters.map(async (master) => {
      const reply = await this.#clients.get(master.address).call(['INFO']);
      return describeMaster(master, reply, this.#isServed);
    });
    this.#query = Promise.all(states).finally(() => (this.#query = null));
    return this.#query;
  }

  stop(): void {
    this.#clients.retain([]);
  }
}

/** Builds a master's entry. The proxy does not manage an upstream's replication, so those fields are constant. */
function describeMaster(
  { address, slots }: Topology['masters'][number],
  reply: ControlResult,
  isServed: (database: number) => boolean,
): ServerState {
  // An error reply, such as NOPERM, still shows that the server runs.
  const isUp = reply.ok || reply.code === 'ERROR_REPLY';
  const info = reply.ok ? parseInfo(getReplyText(reply.value) ?? '') : null;
  const counts = info && parseKeyCounts(info, (each) => (isServed(each) ? each : null));
  const keyCount = [...(counts?.values() ?? [])].reduce((sum, count) => sum + count, 0);
  return {
    address,
    role: 'master',
    peer: null,
    slotCount: countSlots(slots),
    observedRole: isUp ? 'master' : 'unreachable',
    link: 'none',
    state: isUp ? 'ok' : 'unreachable',
    downForMs: 0,
    runId: null,
    hasSynced: false,
    mode: 'unmanaged',
    sync: 'untracked',
    lagMs: null,
    usage: info && { ...parseServerUsage(info, null), keyCount },
  };
}
