import {
  estimateClockOffset,
  LinkTracker,
  toLinkError,
  toLinkTarget,
  type BrokenLink,
  type LinkSource,
} from '@undermoon/cluster-meta';
import { getOrCreate, sleep, type Clock } from '@undermoon/runtime';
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
  readonly getSource: () => LinkSource;
  /** Returns the brokers to check. A broker leaves itself out. */
  readonly listBrokers: () => readonly string[];
}

const TICK_MS = 1000;
/** The time between checks of the brokers while all respond, and between repetitions of a report. */
const INTERVAL_MS = 5000;
const TIMEOUT_MS = 2500;
/** A single late reply on a busy machine is no broken link. */
const FAILING_MS_MIN = 2000;
const NOTHING = '0';

/**
 * Checks the links of a coordinator or a broker to each broker, and compares its clock with the leader's. It reports
 * them, and the other links in `tracker`, only while something is wrong.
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
  #sent = { summary: NOTHING, at: -Infinity };

  constructor(options: LinkReporterOptions) {
    this.#options = options;
  }

  /** Lists the links that have been broken for two seconds. */
  list(): BrokenLink[] {
    return this.tracker.list().filter(({ failingForMs }) => failingForMs >= FAILING_MS_MIN);
  }

  /** Runs until `stop`. A failed request does not end it. */
  async run(): Promise<void> {
    const { clock, listBrokers } = this.#options;
    const { signal } = this.#stopping;
    for (let tick = 0; ; tick++) {
      await sleep(clock, TICK_MS, signal);
      if (signal.aborted) return;
      const brokers = listBrokers();
      this.#retain(brokers);
      const isDue = tick % (INTERVAL_MS / TICK_MS) === 0;
      const failing = this.tracker.list().map(({ name }) => name);
      for (const broker of brokers) if (isDue || failing.includes(broker)) void this.#check(broker);
      await this.#report();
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

  async #check(broker: string): Promise<void> {
    if (this.#checking.has(broker)) return;
    const { clock, client: options } = this.#options;
    const client = getOrCreate(this.#clients, broker, () =>
      createBrokerClient({ ...options, brokers: [broker], timeoutMs: TIMEOUT_MS }),
    );
    const [sentAt, startedAt] = [clock.now(), clock.monotonicMs()];
    this.#checking.add(broker);
    const reply = await client.call('clock').catch(toClientError);
    this.#checking.delete(broker);
    const endedAt = clock.monotonicMs();
    const isError = reply instanceof BrokerClientError;
    // Any response shows that the link works, such as the 404 of undermoon 0.6.2.
    const error = isError && reply.status === null ? describeFailure(reply) : null;
    this.tracker.record(toLinkTarget('broker', broker), error, startedAt, endedAt);
    if (isError) return void this.#leads.delete(broker);
    this.#leads.set(broker, reply.isLeader);
    if (reply.isLeader)
      this.#clockOffsetMs = -estimateClockOffset(sentAt, reply.time, endedAt - startedAt);
  }

  async #report(): Promise<void> {
    const { clock, getSource } = this.#options;
    const links = this.list();
    const clockOffsetMs =
      Math.abs(this.#clockOffsetMs) < CLOCK_OFFSET_MS_MIN / 2 ? 0 : this.#clockOffsetMs;
    const summary = [Math.sign(clockOffsetMs), ...links.map(({ address }) => address)].join();
    const at = clock.monotonicMs();
    if (summary === this.#sent.summary && (summary === NOTHING || at - this.#sent.at < INTERVAL_MS))
      return;
    const body = { report: { ...getSource(), links }, clockOffsetMs };
    // A follower forwards it. Where the storage elects no leader, each broker leads and needs its own report.
    const leaders = [...this.#leads].filter(([, isLeader]) => isLeader);
    const receivers = leaders.length > 0 ? leaders : [...this.#leads].slice(0, 1);
    const failures = await Promise.all(
      receivers.flatMap(
        ([broker]) =>
          this.#clients.get(broker)?.call('reportLinks', { body }).catch(toClientError) ?? [],
      ),
    );
    if (failures.includes(undefined)) this.#sent = { summary, at };
  }
}

function toClientError(error: unknown): BrokerClientError {
  if (error instanceof BrokerClientError) return error;
  throw error;
}

function describeFailure({ code, message }: BrokerClientError): BrokenLink['error'] {
  return toLinkError({ code, message: message.replace(/^GET \S+ at \S+: /, '') });
}
