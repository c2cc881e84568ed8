import type { NodeAddress } from '@undermoon/cluster-meta';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { NeededReplica, PermitView } from '../event-loop/server-permits.ts';
import type { ReceiptChannel } from '../protocol/receipt.ts';
import {
  ReceiptSubscription,
  type SubscriptionListener,
  type SubscriptionOptions,
} from './receipt-subscription.ts';

/** Keeps a subscription on each needed replica of one master, and knows which receipts have arrived from all of them. */
export class ReplicaReceipts {
  readonly #permit: PermitView;
  readonly #master: NodeAddress;
  readonly #subscribe: (replica: NodeAddress) => ReceiptSubscription;
  /** The permit's list to which `#subscriptions` belong. */
  #needed: readonly NeededReplica[] | null = null;
  #subscriptions: readonly ReceiptSubscription[] = [];

  constructor(
    loop: DataLoop,
    permit: PermitView,
    channel: ReceiptChannel,
    listener: SubscriptionListener,
    options: SubscriptionOptions & { readonly address: NodeAddress },
  ) {
    this.#permit = permit;
    this.#master = options.address;
    this.#subscribe = (replica) =>
      new ReceiptSubscription(loop, replica, channel, listener, options);
  }

  /** A subscription that has failed and is not established again yet, or `undefined`. */
  get failed(): ReceiptSubscription | undefined {
    return this.#subscriptions.find(hasProblem);
  }

  /**
   * Returns the highest number that every needed replica has reached on one stream, or without `stream` on any. It is 0
   * if none is needed.
   */
  getArrived(stream = -1): number {
    this.update();
    const subscriptions = this.#subscriptions;
    let arrived = subscriptions.length === 0 ? 0 : Infinity;
    for (let i = 0; i < subscriptions.length; i++) {
      const { latest, latestByStream } = subscriptions[i]!;
      arrived = Math.min(arrived, stream < 0 ? latest : latestByStream[stream]!);
    }
    return arrived;
  }

  /** Opens the subscriptions that are missing. */
  open(): void {
    this.update();
    for (let i = 0; i < this.#subscriptions.length; i++) this.#subscriptions[i]!.open();
  }

  checkSilence(): void {
    for (const subscription of this.#subscriptions) subscription.checkSilence();
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.close();
    this.#subscriptions = [];
    this.#needed = null;
  }

  /** Follows the permit. */
  update(): void {
    const { needed } = this.#permit;
    if (needed !== this.#needed) this.#use(needed);
  }

  // Cold path: once per change of the needed replicas.
  #use(needed: readonly NeededReplica[]): void {
    const before = this.#subscriptions;
    // A permit names the master itself to keep anything from being confirmed. It would get every receipt at once.
    // Without a run ID, nothing shows that an address leads to the replica.
    const isBlocked = needed.some(
      ({ address, runId }) => address === this.#master || runId === null,
    );
    this.#needed = needed;
    this.#subscriptions = (isBlocked ? [] : needed).map(({ address, runId }) => {
      const kept = before.find((each) => each.address === address) ?? this.#subscribe(address);
      kept.expectRun(runId!);
      return kept;
    });
    for (const each of before) if (!this.#subscriptions.includes(each)) each.close();
  }
}

function hasProblem({ problem }: ReceiptSubscription): boolean {
  return problem !== null;
}
