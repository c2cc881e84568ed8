import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import type { ControlCredentials } from '@undermoon/resp/node';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { peerAddressesOf, type RoutingTable } from '../routing/routing-table.ts';
import { ProxyCalls } from '../node/replication/proxy-calls.ts';

const CHECK_INTERVAL_MS = 1000;
/** After so many rounds without a member the cluster counts as gone. One that was restarted has its metadata long before. */
const MISSES_MAX = 60;
/** When a large cluster is deleted, not all of its proxies should ask all others. */
const MEMBERS_MAX = 8;

interface Membership {
  readonly clusterName: ClusterName;
  /** Some of the other proxies. */
  readonly members: readonly NodeAddress[];
  readonly hasSlots: boolean;
}

/**
 * Knows where to send clients after this proxy has left its cluster. Some of them, node-redis for one, only ask for the
 * nodes anew when they are redirected: an error would keep them here for ever.
 *
 * That member is asked again and again whether it still is one. Otherwise the proxies of a deleted cluster would send
 * clients in a circle, or into another cluster.
 */
export class FormerCluster {
  /** Null: this proxy is in a cluster, or it knows no member of its last one. */
  member: NodeAddress | null = null;
  readonly #clock: Clock;
  readonly #calls: ProxyCalls;
  readonly #onChange: () => void;
  #present: Membership | null = null;
  #former: Membership | null = null;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(clock: Clock, credentials: ControlCredentials | null, onChange: () => void) {
    this.#clock = clock;
    this.#calls = new ProxyCalls(clock, CHECK_INTERVAL_MS, credentials);
    this.#onChange = onChange;
  }

  /** `partners`: the other proxies of its chunk, which a table only names if they have slots. */
  onTable(table: RoutingTable, partners: readonly NodeAddress[]): void {
    const { clusterName } = table;
    if (clusterName !== null) {
      this.stop();
      const members = [...peerAddressesOf(table).slice(0, MEMBERS_MAX), ...partners];
      this.#present = { clusterName, members, hasSlots: table.localNodes.length > 0 };
      return;
    }
    const former = this.#present;
    if (former === null) return;
    this.#present = null;
    this.#former = former;
    // It has been sending all clients to others, and they must not see an error until the first answer.
    if (!former.hasSlots) this.member = former.members[0] ?? null;
    void this.#watch(former, 0);
  }

  stop(): void {
    this.member = null;
    this.#former = null;
    this.#cancelTimer();
    this.#calls.retain([]);
  }

  async #watch(former: Membership, missesBefore: number): Promise<void> {
    const member = await this.#find(former);
    if (this.#former !== former) return;
    this.#calls.retain(member === null ? [] : [member]);
    if (member !== this.member) {
      this.member = member;
      this.#onChange();
    }
    const misses = member === null ? missesBefore + 1 : 0;
    if (misses === MISSES_MAX) return;
    this.#cancelTimer = this.#clock.after(
      CHECK_INTERVAL_MS,
      () => void this.#watch(former, misses),
    );
  }

  async #find(former: Membership): Promise<NodeAddress | null> {
    const { clusterName, members } = former;
    for (const proxy of new Set([this.member ?? [], ...members].flat())) {
      const reply = await this.#calls.call(proxy, ['UMCTL', 'LISTCLUSTER']);
      if (this.#former !== former) break;
      const [name] = typeof reply === 'object' && reply.type === 'array' ? reply.items : [];
      if (name !== undefined && textOf(name) === clusterName) return proxy;
    }
    return null;
  }
}
