import { setTimeout as wait } from 'node:timers/promises';
import {
  type EtcdCluster,
  type FaultRelay,
  freePorts,
  type RunningProgram,
  startEtcd,
  startFaultRelay,
  startProgram,
  until,
} from '@undermoon/testkit';
import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import { getErrorMessage } from '@undermoon/runtime';
import { programFile } from '../programs.ts';
import { Ledger, type LedgerCounts } from './ledger.ts';
import { fetchDump, Load } from './load.ts';

export interface EtcdFaultOptions {
  readonly seed: number;
  readonly rounds: number;
  readonly note: (line: string) => void;
}

/** Statistics of a successful run. */
export interface EtcdFaultCounts extends LedgerCounts {
  readonly rounds: Readonly<Record<string, number>>;
  /** Time from losing the leader (killed, stopped or partitioned) until another broker applies a change. */
  readonly takeoverMs: { readonly median: number; readonly max: number };
  /** Longest time from any other fault until the next change is applied. */
  readonly otherGapMsMax: number;
}

const BROKERS = 3;
const MEMBERS = 3;
const WRITERS = 4;
const CLOCK_JUMPS = new URL('clock-jumps.mjs', import.meta.url).href;
/** Shorter than the default, because each fault of the leader lasts until it has been replaced. */
const FAILURE_TIMEOUT_MS = 1500;
const READY_MS_MAX = 30_000;
const LEADER_FAULTS: ReadonlySet<string> = new Set([
  'leader killed',
  'leader stopped',
  'leader cut off from etcd',
]);

const FAULTS = [
  'leader killed',
  'leader stopped',
  'leader cut off from etcd',
  'follower killed',
  'member killed',
  'member frozen',
  'members slow',
  'all members stopped',
] as const;
type Fault = (typeof FAULTS)[number];

interface BrokerPart {
  readonly port: number;
  readonly url: string;
  /** This broker's own relays, one per etcd member. */
  readonly relays: readonly FaultRelay[];
  program: RunningProgram | null;
}

/**
 * Runs three brokers on a three-member etcd cluster under load while killing, freezing, partitioning and delaying
 * them. Throws if a change is lost or applied twice, or if the brokers disagree.
 */
export async function runEtcdFaults(options: EtcdFaultOptions): Promise<EtcdFaultCounts> {
  const etcd = await startEtcd(MEMBERS);
  const drill = new EtcdDrill(etcd, options);
  try {
    return await drill.run();
  } catch (error) {
    options.note(drill.logTails());
    const reason = getErrorMessage(error);
    throw new Error(`seed ${options.seed}: ${reason}`, { cause: error });
  } finally {
    await drill.stop();
    await etcd[Symbol.asyncDispose]();
  }
}

class EtcdDrill {
  readonly #etcd: EtcdCluster;
  readonly #options: EtcdFaultOptions;
  readonly #random: SeededRandom;
  readonly #ledger = new Ledger();
  readonly #brokers: BrokerPart[] = [];
  readonly #rounds: Record<string, number> = {};
  readonly #takeovers: number[] = [];
  #otherGapMsMax = 0;

  constructor(etcd: EtcdCluster, options: EtcdFaultOptions) {
    this.#etcd = etcd;
    this.#options = options;
    this.#random = seededRandom(options.seed).fork('etcd');
  }

  async run(): Promise<EtcdFaultCounts> {
    for (const port of await freePorts(BROKERS)) await this.#addBroker(port);
    for (let round = 0; round < this.#options.rounds; round++) {
      const fault = FAULTS[round % FAULTS.length] ?? 'leader killed';
      const gapMs = await this.#round(fault);
      this.#options.note(`${fault}: next change after ${Math.round(gapMs)} ms`);
    }
    const sorted = this.#takeovers.toSorted((left, right) => left - right);
    return {
      ...this.#ledger.counts,
      rounds: this.#rounds,
      takeoverMs: {
        median: Math.round(sorted[sorted.length >> 1] ?? 0),
        max: Math.round(sorted.at(-1) ?? 0),
      },
      otherGapMsMax: Math.round(this.#otherGapMsMax),
    };
  }

  logTails(): string {
    return this.#brokers
      .map(({ url, program }) => `${url}\n${program?.stderr.slice(-2000)}`)
      .join('\n');
  }

  async stop(): Promise<void> {
    for (const { program, relays } of this.#brokers) {
      program?.kill('SIGCONT');
      await program?.[Symbol.asyncDispose]();
      for (const relay of relays) await relay.close();
    }
  }

  async #addBroker(port: number): Promise<void> {
    const relays = await Promise.all(
      this.#etcd.members.map(({ relay }) => startFaultRelay({ target: { port: relay.port } })),
    );
    const broker: BrokerPart = { port, url: `http://127.0.0.1:${port}`, relays, program: null };
    this.#brokers.push(broker);
    await this.#start(broker);
  }

  async #start(broker: BrokerPart): Promise<void> {
    broker.program = startProgram(
      programFile('undermoon-broker'),
      [
        `--address=127.0.0.1:${broker.port}`,
        '--storage-type=etcd',
        `--etcd-endpoints=${broker.relays.map(({ address }) => address).join(',')}`,
        '--etcd-timeout-ms=500',
        `--failure-timeout-ms=${FAILURE_TIMEOUT_MS}`,
        '--log-level=warn',
      ],
      { env: this.#random.chance(0.5) ? { NODE_OPTIONS: `--import=${CLOCK_JUMPS}` } : {} },
    );
    await broker.program.firstLine;
  }

  async #round(fault: Fault): Promise<number> {
    await this.#untilAllReady();
    const load = new Load({
      ledger: this.#ledger,
      random: this.#random,
      brokers: this.#brokers.map(({ url }) => url),
      writers: WRITERS,
    });
    await load.made(20 + this.#random.int(60));
    const injectedAt = performance.now();
    const injected = await this.#inject(fault);
    const gapMs = await this.#untilMade(injected.unaffected, injectedAt);
    await load.made(20);
    await injected.heal();
    await load.made(20);
    await load.stop();
    await this.#check();
    this.#rounds[fault] = (this.#rounds[fault] ?? 0) + 1;
    if (LEADER_FAULTS.has(fault)) this.#takeovers.push(gapMs);
    else this.#otherGapMsMax = Math.max(this.#otherGapMsMax, gapMs);
    return gapMs;
  }

  /** Measures the time from `since` until an unaffected broker applies a change. */
  async #untilMade(unaffected: BrokerPart, since: number): Promise<number> {
    const probe = new Load({
      ledger: this.#ledger,
      random: this.#random,
      brokers: [unaffected.url],
      writers: 1,
    });
    await probe.made(1);
    const gapMs = performance.now() - since;
    await probe.stop();
    return gapMs;
  }

  // Apply one more change as a barrier, so that no earlier in-flight change can still take effect.
  async #check(): Promise<void> {
    await this.#untilAllReady();
    const load = new Load({
      ledger: this.#ledger,
      random: this.#random,
      brokers: this.#brokers.map(({ url }) => url),
      writers: 1,
    });
    await load.made(1);
    await load.stop();
    const dumps = await Promise.all(this.#brokers.map(({ url }) => fetchDump(url)));
    for (const dump of dumps) {
      if (JSON.stringify(dump) !== JSON.stringify(dumps[0]))
        throw new Error('the brokers have different metadata');
    }
    this.#ledger.check(dumps[0]);
  }

  async #untilAllReady(): Promise<void> {
    for (const { url } of this.#brokers) {
      await until(
        `${url} is ready`,
        async () => (await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(5000) })).ok,
        { timeoutMs: READY_MS_MAX },
      );
    }
    await this.#leader();
  }

  async #leader(): Promise<BrokerPart> {
    return until(
      'a broker is the leader',
      async () => {
        const url = await leaderUrl(this.#etcd.endpoints);
        return this.#brokers.find((broker) => broker.url === url);
      },
      { timeoutMs: READY_MS_MAX, intervalMs: 20 },
    );
  }

  async #inject(fault: Fault): Promise<InjectedFault> {
    const leader = await this.#leader();
    const [follower = leader, other = leader] = this.#brokers.filter((broker) => broker !== leader);
    const member = this.#random.pick(this.#etcd.members);
    switch (fault) {
      case 'leader killed':
        return { heal: await this.#kill(leader), unaffected: follower };
      case 'follower killed':
        return { heal: await this.#kill(follower), unaffected: other };
      case 'leader stopped':
        leader.program?.kill('SIGSTOP');
        return { heal: () => leader.program?.kill('SIGCONT'), unaffected: follower };
      case 'leader cut off from etcd':
        for (const relay of leader.relays) relay.freeze();
        return { heal: () => leader.relays.forEach((relay) => relay.thaw()), unaffected: follower };
      case 'member killed':
        await member.kill();
        return { heal: () => member.start(), unaffected: follower };
      case 'member frozen':
        member.relay.freeze();
        return { heal: () => member.relay.thaw(), unaffected: follower };
      case 'members slow':
        for (const { relay } of this.#etcd.members) relay.delay(100);
        return {
          heal: () => this.#etcd.members.forEach(({ relay }) => relay.delay(0)),
          unaffected: follower,
        };
      case 'all members stopped':
        for (const each of this.#etcd.members) each.signal('SIGSTOP');
        await wait(2 * FAILURE_TIMEOUT_MS);
        for (const each of this.#etcd.members) each.signal('SIGCONT');
        return { heal: () => undefined, unaffected: follower };
    }
  }

  async #kill(broker: BrokerPart): Promise<() => Promise<void>> {
    broker.program?.kill('SIGKILL');
    await broker.program?.ended;
    return () => this.#start(broker);
  }
}

interface InjectedFault {
  heal(): Promise<void> | void;
  /** A broker that the fault did not affect directly. */
  readonly unaffected: BrokerPart;
}

// Read from etcd directly, because the brokers' own view is under test.
async function leaderUrl(endpoints: readonly string[]): Promise<string | null> {
  for (const endpoint of endpoints) {
    try {
      const response = await fetch(`${endpoint}/v3/kv/range`, {
        method: 'POST',
        signal: AbortSignal.timeout(1000),
        body: JSON.stringify({ key: Buffer.from('/undermoon/leader').toString('base64') }),
      });
      const { kvs = [] } = (await response.json()) as { kvs?: { value: string }[] };
      const [entry] = kvs;
      if (entry === undefined) return null;
      const value = JSON.parse(Buffer.from(entry.value, 'base64').toString()) as { url: string };
      return value.url;
    } catch {
      // Try the next member.
    }
  }
  return null;
}
