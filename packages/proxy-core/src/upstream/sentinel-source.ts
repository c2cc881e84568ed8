// Commands are held when they wait in the proxy instead of being sent. A server is fenced when its replies are no
// longer passed on to clients. Seeds are the Sentinels in the `upstream` option.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RedisControlClient, RedisCredentials } from '@undermoon/resp/node';
import type { CancelTimer } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';
import { findNewMaster, type SentinelMaster } from './sentinel-decision.ts';
import { SentinelLink } from './sentinel-link.ts';
import {
  createUnavailableError,
  createUpstreamClient,
  describeFailure,
  fetchIdentity,
  selectDatabase,
} from './server-identity.ts';
import { divideSlots } from './shard-source.ts';
import type { SourceContext, Topology, TopologySource } from './topology-source.ts';

/** The maximum number of Sentinels to follow beyond the configured ones. */
const DISCOVERED_MAX = 32;
const VERIFY_RETRY_MS = 200;

/** A master that the Sentinels name, until it confirms its role. */
interface Candidate extends SentinelMaster {
  readonly client: RedisControlClient;
  /** Monotonic time at which the Sentinels first named it. */
  readonly sinceMs: number;
}

/**
 * Follows the master of a Sentinel group.
 *
 * Sentinel promotes a replica without stopping the old master, which acknowledges writes until it is reconfigured,
 * seconds later, and then discards them. So commands are held from the announcement of a failover, which precedes the
 * promotion, until the new master is known. A stalled master may reply to earlier commands after the promotion, so it
 * is also fenced. See docs/design/proxy.md#upstream-mode.
 */
export class SentinelSource implements TopologySource {
  readonly #context: SourceContext;
  readonly #name: string;
  /** The link to each configured or discovered Sentinel, by its address. */
  readonly #links = new Map<NodeAddress, SentinelLink>();
  /** Receives each new topology. `null` until `start` has succeeded. */
  #onTopology: ((topology: Topology) => void) | null = null;
  /** The last master that has confirmed its role. `null` until the first has. */
  #master: SentinelMaster | null = null;
  /** The master before `#master`, if any. It stays fenced, because it may still acknowledge writes. */
  #formerMaster: NodeAddress | null = null;
  /** The successor that is being verified, or `null`. While there is one, `#master` gets no new commands. */
  #candidate: Candidate | null = null;
  /** Monotonic time at which a Sentinel last reported the candidate, or else the master. */
  #confirmedMs = 0;
  /** Whether the last topology held commands. It serves only to log changes. */
  #isHolding = false;
  #isStopped = false;
  /** Cancels the update that releases the held commands after `upstreamHoldMs`. */
  #cancelHoldTimer: CancelTimer | null = null;
  /** Cancels the next attempt to confirm the candidate's role. */
  #cancelVerifyTimer: CancelTimer | null = null;

  constructor(context: SourceContext, name: string) {
    this.#context = context;
    this.#name = name;
  }

  async start(onTopology: (topology: Topology) => void): Promise<void> {
    const { seeds } = this.#context.upstream;
    await Promise.all(seeds.map(({ address, credentials }) => this.#follow(address, credentials)));
    // The configured Sentinels may be stale, so the others are polled before the first command.
    await this.#discover();
    const candidate = this.#updateCandidate();
    if (candidate === null) {
      throw createUnavailableError(
        seeds.map(
          ({ url, address }) =>
            `${url} (Sentinel, master "${this.#name}"): ${this.#links.get(address)?.problem}`,
        ),
      );
    }
    const problem = await this.#findProblem(candidate);
    if (problem !== null) {
      throw createUnavailableError([`${candidate.address} (master "${this.#name}"): ${problem}`]);
    }
    this.#onTopology = onTopology;
    this.#accept(candidate);
  }

  refresh(): void {
    for (const link of this.#links.values()) void link.poll();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelHoldTimer?.();
    this.#dropCandidate();
    for (const link of this.#links.values()) link.stop();
  }

  #follow(address: NodeAddress, credentials: RedisCredentials | null): Promise<void> {
    const onChange = (): void => this.#update();
    const options = { address, credentials, name: this.#name, onChange };
    const link = new SentinelLink(this.#context, options);
    this.#links.set(address, link);
    return link.poll();
  }

  /** Follows the Sentinels that others list, and forgets unreachable ones that are no longer listed. */
  async #discover(): Promise<void> {
    if (this.#isStopped) return;
    const { seeds } = this.#context.upstream;
    // A link's `report` is `null` unless its last poll succeeded, and `others` are the Sentinels that it lists.
    const reachable = [...this.#links.values()].filter(({ report }) => report !== null);
    if (reachable.length === 0) return;
    const listed = new Set(reachable.flatMap(({ others }) => others));
    for (const [address, link] of this.#links) {
      const isSeed = seeds.some((seed) => seed.address === address);
      if (isSeed || listed.has(address) || link.report !== null) continue;
      link.stop();
      this.#links.delete(address);
    }
    const added = [...listed]
      .filter((address) => !this.#links.has(address))
      .slice(0, seeds.length + DISCOVERED_MAX - this.#links.size);
    await Promise.all(added.map((address) => this.#follow(address, seeds[0]?.credentials ?? null)));
  }

  /** Publishes the topology again, after news from a Sentinel, a change of master or the end of a hold. */
  #update(): void {
    if (this.#onTopology === null || this.#isStopped) return;
    void this.#discover();
    const previous = this.#candidate;
    const candidate = this.#updateCandidate();
    if (candidate !== null && candidate !== previous) void this.#verify(candidate);
    this.#onTopology(this.#buildTopology());
  }

  /**
   * Updates and returns the candidate according to the latest reports. A candidate remains when its Sentinel becomes
   * unreachable, so that the replaced master is not used again.
   */
  #updateCandidate(): Candidate | null {
    if (this.#isStopped) return null;
    const reports = [...this.#links.values()].flatMap(({ report }) => report ?? []);
    const current = this.#candidate ?? this.#master;
    const nowMs = this.#context.options.clock.monotonicMs();
    if (
      reports.some(({ address, epoch }) => address === current?.address && epoch === current.epoch)
    )
      this.#confirmedMs = nowMs;
    // The master with a higher epoch or, once `current` has long been unconfirmed, the one that a majority names.
    const found = findNewMaster(current, reports, nowMs - this.#confirmedMs);
    if (found === null) return this.#candidate;
    if (current !== null && found.epoch <= current.epoch && found.address !== current.address) {
      this.#context.options.logger.warn(
        { master: found.address, formerMaster: current.address },
        'Sentinels name another master without a failover; it may lack recent writes',
      );
    }
    this.#confirmedMs = nowMs;
    // A change of candidate does not extend the hold.
    const sinceMs = this.#candidate?.sinceMs ?? nowMs;
    this.#dropCandidate();
    // The current master has already confirmed its role, so only its epoch changes.
    if (found.address === this.#master?.address) this.#master = found;
    else {
      const client = createUpstreamClient(this.#context, found.address);
      this.#candidate = { ...found, client, sinceMs };
    }
    return this.#candidate;
  }

  async #verify(candidate: Candidate, isRetry = false): Promise<void> {
    const { clock, logger } = this.#context.options;
    const problem = await this.#findProblem(candidate);
    if (candidate !== this.#candidate) return;
    if (problem === null) return this.#accept(candidate);
    if (!isRetry) logger.warn({ master: candidate.address, problem }, 'cannot use the new master');
    const retry = (): void => void this.#verify(candidate, true);
    this.#cancelVerifyTimer = clock.after(VERIFY_RETRY_MS, retry);
  }

  /** Returns why the candidate cannot be used as the master, or `null` if it can. */
  async #findProblem({ client }: Candidate): Promise<string | null> {
    const identity = await fetchIdentity(client);
    if (!identity.ok) return describeFailure(identity, 'backend_username and backend_password');
    if (!identity.value.isMaster) return 'it is a replica. Retry when the failover has finished.';
    const selected = await selectDatabase(client, this.#context.upstream.database);
    return selected.ok ? null : describeFailure(selected);
  }

  #accept({ address, epoch }: Candidate): void {
    const fields = { name: this.#name, master: address, epoch };
    this.#context.options.logger.info(fields, 'using the master that Sentinel reports');
    this.#formerMaster = this.#master?.address ?? null;
    this.#master = { address, epoch };
    this.#dropCandidate();
    this.#update();
  }

  #dropCandidate(): void {
    this.#cancelVerifyTimer?.();
    this.#candidate?.client.destroy();
    this.#candidate = null;
  }

  /** Returns the current topology. During a failover it holds all slots, and sets a timer for the end of the hold. */
  #buildTopology(): Topology {
    const { clock, logger, upstreamHoldMs } = this.#context.options;
    const master = this.#master?.address;
    const failovers = [...this.#links.values()].flatMap(({ failover }) =>
      failover !== null && failover.from === master ? failover : [],
    );
    const starts = failovers.map(({ sinceMs }) => sinceMs);
    if (this.#candidate !== null) starts.push(this.#candidate.sinceMs);
    // Without a failover, `starts` is empty and this is negative infinity.
    const remainingMs = Math.max(...starts) + upstreamHoldMs - clock.monotonicMs();
    const isHolding = remainingMs > 0;
    this.#cancelHoldTimer?.();
    if (isHolding)
      this.#cancelHoldTimer = clock.after(Math.ceil(remainingMs), () => this.#update());
    if (isHolding !== this.#isHolding) {
      if (isHolding) logger.info({ master }, 'holding commands during Sentinel failover');
      else if (starts.length === 0) logger.info({ master }, 'resumed commands');
      else logger.warn({ master, upstreamHoldMs }, 'Sentinel failover outlasted upstream_hold_ms');
    }
    this.#isHolding = isHolding;
    // Commands fail rather than reach a master that has been replaced.
    const isReplaced = this.#candidate !== null && !isHolding;
    // A healthy master replies to the commands in flight before the promotion, so a manual failover fails none.
    const isFenced =
      this.#candidate !== null ||
      (isHolding && failovers.some(({ wasMasterDown }) => wasMasterDown));
    const { kind, masters } = divideSlots(master === undefined || isReplaced ? [] : [master]);
    const listed = new Set([...this.#links.values()].flatMap((link) => link.replicas));
    const replicas = [...listed].filter((address) => address !== master);
    const topology = {
      kind,
      masters: masters.map(({ address, slots }) => ({ address, slots, replicas })),
      fenced: [this.#formerMaster, isFenced ? master : null].flatMap((address) => address ?? []),
    };
    return isHolding ? { ...topology, heldSlots: [[0, SLOT_COUNT - 1]] } : topology;
  }
}
