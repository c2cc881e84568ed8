// The metadata names only proxies with slots. One without any, such as a spare or one that has only
// replicas, still has standalone clients, so it registers with the others to be included in PUBSUB and CLIENT LIST.
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespWriter } from '@undermoon/resp';
import { getAlignedDelayMs, type CancelTimer } from '@undermoon/runtime';
import { type PeerAccess, ProxyCalls } from '../sockets/proxy-calls.ts';
import { getPeerAddresses, type RoutingTable } from '../routing/routing-table.ts';
import { decodeArg, writeError } from '../control/command-args.ts';

const RENEW_INTERVAL_MS = 2000;
const LIFETIME_MS = 5000;
const PEERS_MAX = 1024;

interface SlotlessPeersOptions extends PeerAccess {
  readonly hasStandalonePort?: boolean;
}

/** Tracks the proxies without slots that serve this cluster, and registers this proxy while it is one. */
export class SlotlessPeers {
  readonly #options: SlotlessPeersOptions;
  readonly #onChange: () => void;
  readonly #calls: ProxyCalls;
  /** The registered proxies, each with the monotonic time at which it is dropped unless it registers again. */
  readonly #expiresAt = new Map<NodeAddress, number>();
  /** The proxies that this one registers with. */
  #owners: readonly NodeAddress[] = [];
  /** `null` while no `#tick` is scheduled. */
  #cancelTimer: CancelTimer | null = null;
  #isStopped = false;

  constructor(options: SlotlessPeersOptions, onChange: () => void) {
    this.#options = options;
    this.#onChange = onChange;
    this.#calls = new ProxyCalls(options.clock, RENEW_INTERVAL_MS, options.peers);
  }

  /** Takes the table that is about to be served, and returns the proxies to add to it. */
  useTable(table: RoutingTable): readonly NodeAddress[] {
    const peers = getPeerAddresses(table);
    // An entry of `slots` is negative unless a local server owns the slot.
    const isSlotless =
      this.#options.hasStandalonePort === true && !table.slots.some((owner) => owner >= 0);
    const before = this.#owners;
    this.#owners = isSlotless && !this.#isStopped ? peers : [];
    this.#calls.retain(this.#owners);
    for (const owner of this.#owners) if (!before.includes(owner)) void this.#register(owner);
    if (table.clusterName === null) this.#expiresAt.clear();
    this.#schedule();
    return [...this.#expiresAt.keys()].filter((address) => !peers.includes(address));
  }

  /** Handles UMCTL ATTACH, and replies with all registered proxies so that they also learn of each other. */
  attach(args: readonly Buffer[], writer: RespWriter): void {
    const address = parseNodeAddress(decodeArg(args, 2));
    if (address === null)
      return writeError(writer, 'ERR syntax error, expected UMCTL ATTACH <proxy>');
    this.#renew([address]);
    writer.array(this.#expiresAt.size);
    for (const each of this.#expiresAt.keys()) writer.bulk(each);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#calls.retain([]);
  }

  async #register(owner: NodeAddress): Promise<void> {
    const reply = await this.#calls.call(owner, ['UMCTL', 'ATTACH', this.#options.announceAddress]);
    if (!reply.ok || reply.value.type !== 'array' || !this.#owners.includes(owner)) return;
    this.#renew(reply.value.items.flatMap((item) => parseNodeAddress(getReplyText(item)) ?? []));
  }

  /** Adds these proxies, or extends their registrations. */
  #renew(addresses: readonly NodeAddress[]): void {
    const { clock, announceAddress } = this.#options;
    const { size } = this.#expiresAt;
    for (const address of addresses) {
      const fits = this.#expiresAt.has(address) || this.#expiresAt.size < PEERS_MAX;
      if (fits && address !== announceAddress)
        this.#expiresAt.set(address, clock.monotonicMs() + LIFETIME_MS);
    }
    if (this.#expiresAt.size > size && !this.#isStopped) this.#onChange();
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isStopped || this.#owners.length + this.#expiresAt.size === 0) return;
    const { clock } = this.#options;
    this.#cancelTimer ??= clock.after(getAlignedDelayMs(clock.now(), RENEW_INTERVAL_MS), () =>
      this.#tick(),
    );
  }

  /** Drops the registrations that have expired, and renews those of this proxy. */
  #tick(): void {
    this.#cancelTimer = null;
    const { size } = this.#expiresAt;
    const now = this.#options.clock.monotonicMs();
    for (const [address, at] of this.#expiresAt) if (at <= now) this.#expiresAt.delete(address);
    if (this.#expiresAt.size < size) this.#onChange();
    for (const owner of this.#owners) void this.#register(owner);
    this.#schedule();
  }
}
