import {
  estimateClockOffset,
  LINKS_MAX,
  LinkTracker,
  toLinkError,
  toLinkTarget,
  type BrokenLink,
  type LinkError,
  type LinkReport,
} from '@undermoon/cluster-meta';
import { getAlignedDelayMs, getOrCreate, sleep, type Clock } from '@undermoon/runtime';
import { CLOCK_OFFSET_MS_MIN } from '../contract/links.ts';
import type { BrokerClient } from './broker-calls.ts';
import { createBrokerClient } from './broker-client.ts';
import { BrokerClientError } from './errors.ts';
import type { BrokerClientOptions } from './options.ts';

/** Options of `LinkReporter`. */
export interface LinkReporterOptions {
  readonly clock: Clock;
  /** The credentials and the transport for all brokers. */
  readonly client: Pick<BrokerClientOptions, 'token' | 'tls' | 'headers' | 'dispatcher'>;
  /** Returns the component that the reports come from, and why it must be upgraded, if it must. */
  readonly getSource: () => Omit<LinkReport, 'links'>;
  /** Returns the brokers to check. A broker leaves itself out. */
  readonly listBrokers: () => readonly string[];
  /** The leader collects the reports, and sends none. Default: never. */
  readonly isLeader?: () => boolean;
  /** Returns broken links that the owner tracks itself. They are reported first, and without delay. */
  readonly listLinks?: () => readonly BrokenLink[];
}

const TICK_MS = 1000;
/** The time between checks of the brokers while all respond, and between repetitions of a report. */
const INTERVAL_MS = 5000;
/** Every second check also opens a new connection, which a process without file descriptors cannot do or accept. */
const CONNECT_INTERVAL_MS = 2 * INTERVAL_MS;
const TIMEOUT_MS = 2500;
/** How long a link must fail before it is reported. A single late reply on a busy machine does not count. */
const FAILING_MS_MIN = 2000;

/**
 * Checks the links of a coordinator or a broker to each broker, and compares its clock with the leader's. It reports
 * them, and the other links in `tracker`, even if nothing is wrong, which shows that it is running.
 */
export class LinkReporter {
  /** The owner adds its other links here. */
  readonly tracker: LinkTracker = new LinkTracker();
  readonly #options: LinkReporterOptions;
  readonly #clients = new Map<string, BrokerClient>();
  /** The brokers that responded to the last check, and whether they lead. */
  readonly #leads = new Map<string, boolean>();
  readonly #checking = new Set<string>();
  readonly #stopping = new AbortController();
  #clockOffsetMs = 0;
  #sent = { summary: '', at: -Infinity };

  constructor(options: LinkReporterOptions) {
    this.#options = options;
  }

  /** Lists the links that have been broken for two seconds. */
  list(): BrokenLink[] {
    const lasting = this.tracker
      .list()
      .filter(({ failingForMs }) => failingForMs >= FAILING_MS_MIN);
    return [...(this.#options.listLinks?.() ?? []), ...lasting].slice(0, LINKS_MAX);
  }

  /** Runs until `stop`. A failed request does not end it. */
  async run(): Promise<void> {
    const { clock, listBrokers } = this.#options;
    const { signal } = this.#stopping;
    for (let tick = 0; ; tick++) {
      await sleep(clock, getAlignedDelayMs(clock.now(), TICK_MS), signal);
      if (signal.aborted) return;
      const brokers = listBrokers();
      this.#retain(brokers);
      const isDue = tick % (INTERVAL_MS / TICK_MS) === 0;
      const failing = this.tracker.list().map(({ name }) => name);
      const isConnectDue = tick % (CONNECT_INTERVAL_MS / TICK_MS) === 0;
      for (const broker of brokers) {
        const isFailing = failing.includes(broker);
        if (isDue || isFailing) void this.#check(broker, isConnectDue || isFailing);
      }
      if (this.#options.isLeader?.() !== true) await this.#report();
    }
  }

  /** Aborts its requests and closes its connections. */
  stop(): void {
    this.#stopping.abort();
    this.#retain([]);
  }

  #retain(brokers: readonly string[]): void {
    this.tracker.retain(({ port, name }) => port !== 'broker' || brokers.includes(name));
    for (const [broker, client] of this.#clients) {
      if (brokers.includes(broker)) continue;
      this.#clients.delete(broker);
      this.#leads.delete(broker);
      void client.close();
    }
  }

  async #check(broker: string, connects: boolean): Promise<void> {
    if (this.#checking.has(broker)) return;
    const { clock } = this.#options;
    const isNew = !this.#clients.has(broker);
    const client = getOrCreate(this.#clients, broker, () => this.#createClient(broker));
    const [sentAt, startedAt] = [clock.now(), clock.monotonicMs()];
    this.#checking.add(broker);
    const reply = await client.call('clock').catch(toClientError);
    const endedAt = clock.monotonicMs();
    const error = findLinkError(reply) ?? (connects && !isNew ? await this.#connect(broker) : null);
    this.#checking.delete(broker);
    this.tracker.record(toLinkTarget('broker', broker), error, startedAt, clock.monotonicMs());
    if (reply instanceof BrokerClientError) return void this.#leads.delete(broker);
    this.#leads.set(broker, reply.isLeader);
    if (reply.isLeader)
      this.#clockOffsetMs = -estimateClockOffset(sentAt, reply.time, endedAt - startedAt);
  }

  async #connect(broker: string): Promise<LinkError | null> {
    if (this.#stopping.signal.aborted) return null;
    const client = this.#createClient(broker);
    const { signal } = this.#stopping;
    const reply = await client.call('clock', { signal }).catch(toClientError);
    await client.close();
    return findLinkError(reply);
  }

  #createClient(broker: string): BrokerClient {
    // Use one connection per broker. A process without file descriptors cannot open a second one for its report.
    const limits = { timeoutMs: TIMEOUT_MS, connectionsMax: 1 };
    return createBrokerClient({ ...this.#options.client, ...limits, brokers: [broker] });
  }

  async #report(): Promise<void> {
    const { clock, getSource } = this.#options;
    const links = this.list();
    const clockOffsetMs =
      Math.abs(this.#clockOffsetMs) < CLOCK_OFFSET_MS_MIN / 2 ? 0 : this.#clockOffsetMs;
    const keys = links.map(
      ({ address, error, isBlamed }) => `${address} ${error.kind} ${isBlamed}`,
    );
    const source = getSource();
    if (source.upgradeReason !== undefined) keys.push(source.upgradeReason);
    const summary = [Math.sign(clockOffsetMs), ...keys].join();
    const at = clock.monotonicMs();
    if (summary === this.#sent.summary && at - this.#sent.at < INTERVAL_MS) return;
    const body = { report: { ...source, links }, clockOffsetMs };
    // Send the report to each broker that leads, which is all of them if the storage elects no leader. If none is
    // reachable, send it to a follower, which forwards it.
    const leaders = [...this.#leads].filter(([, isLeader]) => isLeader);
    const receivers = leaders.length > 0 ? leaders : [...this.#leads].slice(0, 1);
    const failures = await Promise.all(
      receivers.flatMap(
        ([broker]) =>
          this.#clients.get(broker)?.call('reportLinks', { body }).catch(toClientError) ?? [],
      ),
    );
    // A rejected report counts as sent, because its cause, such as a missing token, would also reject a retry.
    if (failures.some((failure) => !failure || (failure.status ?? 500) < 500))
      this.#sent = { summary, at };
  }
}

function toClientError(error: unknown): BrokerClientError {
  if (error instanceof BrokerClientError) return error;
  throw error;
}

/** Any response shows that the link works, such as the 404 of undermoon 0.6.2. */
function findLinkError(reply: unknown): LinkError | null {
  if (!(reply instanceof BrokerClientError) || reply.status !== null) return null;
  const { code, message } = reply;
  return toLinkError({ code, message: message.replace(/^GET \S+ at \S+: /, '') });
}
