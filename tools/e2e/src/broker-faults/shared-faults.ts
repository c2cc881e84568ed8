import {
  type FaultRelay,
  freePorts,
  type RunningProgram,
  startFaultRelay,
  startProgram,
  until,
} from '@undermoon/testkit';
import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import { getErrorMessage, requireDefined } from '@undermoon/runtime';
import { getClockJumpsEnv } from './file-faults.ts';
import { Ledger, type LedgerCounts } from './ledger.ts';
import { fetchDump, Load } from './load.ts';
import {
  startSharedStore,
  type EtcdLogins,
  type Heal,
  type SharedStorageType,
  type SharedStore,
} from './shared-stores.ts';

export interface SharedFaultOptions {
  readonly storage: SharedStorageType;
  /** Default: `none`. */
  readonly etcdLogins?: EtcdLogins;
  readonly seed: number;
  readonly rounds: number;
  readonly note: (line: string) => void;
}

/** Statistics of a successful run. */
export interface SharedFaultCounts extends LedgerCounts {
  readonly rounds: Readonly<Record<string, number>>;
  /** Time from losing the leader (killed, stopped or partitioned) until another broker applies a change. */
  readonly takeoverMs: { readonly median: number; readonly max: number };
  /** Longest time from any other fault until the next change is applied. */
  readonly otherGapMsMax: number;
}

const BROKERS = 3;
const WRITERS = 4;
const READY_MS_MAX = 30_000;
/** Without an election, a random broker stands in for the leader. */
const LEADER_FAULTS = ['leader killed', 'leader stopped', 'leader cut off from the store'];

interface BrokerPart {
  readonly port: number;
  readonly url: string;
  /** This broker's own relays, one per port of the store. */
  readonly relays: readonly FaultRelay[];
  program: RunningProgram | null;
}

/**
 * Runs three brokers on one storage, with writers and readers, while killing, freezing and partitioning them and failing
 * the store. Throws if a change is lost or applied twice, if a read is stale, or if the brokers disagree.
 */
export async function runSharedFaults(options: SharedFaultOptions): Promise<SharedFaultCounts> {
  const store = await startSharedStore(options.storage, options.etcdLogins ?? 'none');
  const drill = new SharedDrill(store, options);
  try {
    return await drill.run();
  } catch (error) {
    options.note(drill.logTails());
    const reason = getErrorMessage(error);
    throw new Error(`${options.storage}, seed ${options.seed}: ${reason}`, { cause: error });
  } finally {
    await drill.stop();
    await store.close();
  }
}

class SharedDrill {
  readonly #store: SharedStore;
  readonly #options: SharedFaultOptions;
  readonly #random: SeededRandom;
  readonly #ledger = new Ledger();
  readonly #brokers: BrokerPart[] = [];
  readonly #rounds: Record<string, number> = {};
  readonly #takeovers: number[] = [];
  #otherGapMsMax = 0;

  constructor(store: SharedStore, options: SharedFaultOptions) {
    this.#store = store;
    this.#options = options;
    this.#random = seededRandom(options.seed).fork(options.storage);
  }

  async run(): Promise<SharedFaultCounts> {
    for (const port of await freePorts(BROKERS)) await this.#addBroker(port);
    const faults = [...LEADER_FAULTS, 'follower killed', ...Object.keys(this.#store.faults)];
    for (let round = 0; round < this.#options.rounds; round++) {
      const fault = faults[round % faults.length] ?? 'leader killed';
      const gapMs = await this.#round(fault);
      this.#options.note(
        `${this.#options.storage}, ${fault}: next change after ${Math.round(gapMs)} ms`,
      );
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
      this.#store.ports.map((target) => startFaultRelay({ target: { port: target } })),
    );
    const broker: BrokerPart = { port, url: `http://127.0.0.1:${port}`, relays, program: null };
    this.#brokers.push(broker);
    await this.#start(broker);
  }

  async #start(broker: BrokerPart): Promise<void> {
    const relays = broker.relays.map(({ address }) => address);
    const [file, ...args] = this.#store.getCommand(`127.0.0.1:${broker.port}`, relays);
    broker.program = startProgram(file, args, {
      env: this.#random.chance(0.5) ? getClockJumpsEnv() : {},
    });
    await broker.program.firstLine;
  }

  async #round(fault: string): Promise<number> {
    await this.#untilAllReady();
    const load = new Load({
      ledger: this.#ledger,
      random: this.#random,
      brokers: this.#brokers.map(({ url }) => url),
      writers: WRITERS,
      hasReaders: true,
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
    if (LEADER_FAULTS.includes(fault)) this.#takeovers.push(gapMs);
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
    const { findLeader } = this.#store;
    if (findLeader === undefined) return this.#random.pick(this.#brokers);
    return until(
      'a broker is the leader',
      async () => {
        const url = await findLeader();
        return this.#brokers.find((broker) => broker.url === url);
      },
      { timeoutMs: READY_MS_MAX, intervalMs: 20 },
    );
  }

  async #inject(fault: string): Promise<InjectedFault> {
    const leader = await this.#leader();
    const [follower = leader, other = leader] = this.#brokers.filter((broker) => broker !== leader);
    switch (fault) {
      case 'leader killed':
        return { heal: await this.#kill(leader), unaffected: follower };
      case 'follower killed':
        return { heal: await this.#kill(follower), unaffected: other };
      case 'leader stopped':
        leader.program?.kill('SIGSTOP');
        return { heal: () => leader.program?.kill('SIGCONT'), unaffected: follower };
      case 'leader cut off from the store':
        for (const relay of leader.relays) relay.freeze();
        return { heal: () => leader.relays.forEach((relay) => relay.thaw()), unaffected: follower };
      default:
        return {
          heal: await requireDefined(this.#store.faults[fault])(this.#random),
          unaffected: follower,
        };
    }
  }

  async #kill(broker: BrokerPart): Promise<() => Promise<void>> {
    broker.program?.kill('SIGKILL');
    await broker.program?.ended;
    return () => this.#start(broker);
  }
}

interface InjectedFault {
  readonly heal: Heal;
  /** A broker that the fault did not affect directly. */
  readonly unaffected: BrokerPart;
}
