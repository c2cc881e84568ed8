import { type NodeAddress, joinHostPort, parseNodeAddress } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { ControlResult, RedisControlClient, RedisCredentials } from '@undermoon/resp/node';
import type { CancelTimer } from '@undermoon/runtime';
import { isRejected } from '../sockets/is-rejected.ts';
import { isReportedDown, type SentinelReport } from './sentinel-decision.ts';
import {
  createUpstreamClient,
  describeFailure,
  listTexts,
  parseFields,
} from './server-identity.ts';
import { readsFromReplicas, type SourceContext } from './topology-source.ts';

const POLL_INTERVAL_MS = 1000;
/** The interval during a failover. Client commands wait for its end, so every millisecond adds to their latency. */
const FAST_POLL_INTERVAL_MS = 50;

/** Events of the Sentinel that leads a failover, before it promotes a replica. */
const FAILOVER_EVENTS: readonly string[] = ['+try-failover', '+elected-leader'];
/** Events after which a poll finds something new. */
const OTHER_EVENTS: readonly string[] = [
  '+selected-slave',
  '+promoted-slave',
  '+switch-master',
  '-failover-abort-no-good-slave',
  '-failover-abort-not-elected',
  '-failover-abort-slave-timeout',
];

/** A failover that a Sentinel has started and not finished. */
interface Failover {
  /** The master that is being replaced. */
  readonly from: NodeAddress;
  /** Monotonic time at which the proxy learned of it. */
  readonly sinceMs: number;
  /**
   * True if the Sentinel has seen the master down. It stays true, because the failover continues if the master returns.
   */
  wasMasterDown: boolean;
}

interface LinkOptions {
  readonly address: NodeAddress;
  readonly credentials: RedisCredentials | null;
  /** The name of the master. */
  readonly name: string;
  /** Called after every poll, and when a failover is announced. */
  readonly onChange: () => void;
}

/** Follows one Sentinel. Polls are the source of truth; events announce a failover early and trigger polls. */
export class SentinelLink {
  /** The result of the last poll, or `null` if it failed. */
  report: SentinelReport | null = null;
  /** Why the last poll failed. */
  problem = '';
  /** The failover in progress, or `null`. It is kept while the Sentinel is unreachable, because it may continue. */
  failover: Failover | null = null;
  /** The other Sentinels that the last poll listed. */
  others: readonly NodeAddress[] = [];
  /** The replicas that the last successful poll listed, if reads may use them. */
  replicas: readonly NodeAddress[] = [];
  readonly #context: SourceContext;
  readonly #options: LinkOptions;
  readonly #client: RedisControlClient;
  readonly #subscriber: RedisControlClient;
  /** The number of events about this master so far. A poll during which it changes may be outdated. */
  #eventCount = 0;
  /** The poll in flight, which concurrent callers share, or `null`. */
  #polling: Promise<void> | null = null;
  /** Cancels the next periodic poll. */
  #cancelTimer: CancelTimer | null = null;
  #isStopped = false;

  constructor(context: SourceContext, options: LinkOptions) {
    const { address, credentials } = options;
    this.#context = context;
    this.#options = options;
    this.#client = createUpstreamClient(context, address, { credentials });
    this.#subscriber = createUpstreamClient(context, address, {
      credentials,
      onMessage: (channel, message) => this.#onEvent(channel, message.toString()),
    });
  }

  /** Polls now, unless a poll is in flight, and from then on periodically. Never rejects. */
  poll(): Promise<void> {
    this.#cancelTimer?.();
    this.#polling ??= this.#poll();
    return this.#polling;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#client.destroy();
    this.#subscriber.destroy();
  }

  #onEvent(channel: string, message: string): void {
    // Events about a master read "master <name> <host> <port>"; others mention the name elsewhere.
    const fields = message.split(' ');
    if (!fields.includes(this.#options.name)) return;
    this.#eventCount++;
    const from = FAILOVER_EVENTS.includes(channel) ? toAddress(fields[2], fields[3]) : null;
    if (from !== null && fields[1] === this.#options.name) {
      this.#noteFailover(from);
      this.#options.onChange();
    }
    void this.poll();
  }

  #noteFailover(from: NodeAddress): void {
    const wasMasterDown = this.failover?.from === from && this.failover.wasMasterDown;
    this.failover = { from, sinceMs: this.#context.options.clock.monotonicMs(), wasMasterDown };
  }

  async #poll(): Promise<void> {
    const { clock, logger } = this.#context.options;
    const eventCount = this.#eventCount;
    const fetched = await this.#fetchState();
    this.#polling = null;
    if (this.#isStopped) return;
    // The two connections are not ordered, so the replies may be older than an event that arrived meanwhile.
    const isCurrent = eventCount === this.#eventCount;
    if (fetched.ok) {
      const { report, replaced, isMasterDown, others, replicas } = fetched.value;
      this.report = report;
      this.others = others;
      this.replicas = replicas;
      // `replaced` is the master of a failover in progress. An outdated poll may add a failover, but must neither
      // replace nor end one that an event has announced.
      if (replaced !== null && replaced !== this.failover?.from) {
        if (isCurrent || this.failover === null) this.#noteFailover(replaced);
      } else if (replaced === null && isCurrent) this.failover = null;
      if (isMasterDown && this.failover?.from === replaced) this.failover.wasMasterDown = true;
    } else {
      this.problem = describeFailure(fetched, 'redis://user:password@sentinel');
      if (this.report !== null) {
        const fields = { sentinel: this.#options.address, problem: this.problem };
        logger.warn(fields, 'lost contact with Sentinel');
      }
      this.report = null;
    }
    const isUrgent = fetched.ok && this.failover !== null;
    const delayMs = isUrgent ? FAST_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
    this.#cancelTimer = clock.after(isCurrent ? delayMs : 0, () => void this.poll());
    this.#options.onChange();
  }

  async #fetchState(): Promise<ControlResult<SentinelState>> {
    // Subscribing first leaves no gap between the poll and the events.
    const subscribed = await this.#subscribe();
    if (!subscribed.ok) return subscribed;
    const { address: sentinel, name } = this.#options;
    const query = (...args: string[]) => this.#client.call(['SENTINEL', ...args]);
    // MASTER shows a new epoch before the new address. In this order, an epoch is never paired with an older address.
    const [master, named, others, id, replicas] = await Promise.all([
      query('MASTER', name),
      query('GET-MASTER-ADDR-BY-NAME', name),
      query('SENTINELS', name),
      query('MYID'),
      readsFromReplicas(this.#context.options) ? query('REPLICAS', name) : null,
    ]);
    if (!master.ok) return master;
    if (!named.ok) return named;
    // An old Sentinel lacks some of these commands, and a restricted user may be denied them.
    for (const reply of [others, id, replicas]) {
      if (reply?.ok === false && !isRejected(reply)) return reply;
    }
    const fields = parseFields(master.value);
    const [host, port] = listTexts(named.value);
    const address = toAddress(host, port);
    const epoch = Number(fields.get('config-epoch'));
    if (address === null || Number.isNaN(epoch)) {
      return { ok: false, code: 'BAD_REPLY', message: 'invalid reply to SENTINEL MASTER' };
    }
    const sentinelId = (id.ok ? getReplyText(id.value) : null) ?? sentinel;
    const sentinelCount = 1 + Number(fields.get('num-other-sentinels') ?? 0);
    const flags = fields.get('flags') ?? '';
    const value = {
      report: { address, epoch, sentinelId, sentinelCount },
      replaced: flags.includes('failover_in_progress') ? readAddress(fields) : null,
      isMasterDown: isReportedDown(flags, fields.get('failover-state')),
      others: listAddresses(others),
      replicas: listAddresses(replicas),
    };
    return { ok: true, value };
  }

  /** Subscribing again has no effect, and reveals a broken connection. */
  async #subscribe(): Promise<ControlResult<unknown>> {
    const replies = await Promise.all(
      [...FAILOVER_EVENTS, ...OTHER_EVENTS].map((channel) =>
        this.#subscriber.call(['SUBSCRIBE', channel]),
      ),
    );
    return replies.find(({ ok }) => !ok) ?? { ok: true, value: null };
  }
}

interface SentinelState {
  readonly report: SentinelReport;
  /** The master that a failover in progress replaces. */
  readonly replaced: NodeAddress | null;
  /** True if this Sentinel flags the master as not responding. */
  readonly isMasterDown: boolean;
  readonly others: readonly NodeAddress[];
  readonly replicas: readonly NodeAddress[];
}

/** Parses the reply to SENTINEL SENTINELS or REPLICAS. The list is empty if the command failed or was not sent. */
function listAddresses(reply: ControlResult | null): readonly NodeAddress[] {
  const items = reply?.ok === true && reply.value.type === 'array' ? reply.value.items : [];
  return items.flatMap((item) => readAddress(parseFields(item)) ?? []);
}

function readAddress(fields: ReadonlyMap<string, string>): NodeAddress | null {
  return toAddress(fields.get('ip'), fields.get('port'));
}

function toAddress(host = '', port = ''): NodeAddress | null {
  return parseNodeAddress(joinHostPort(host, port));
}
