import { setTimeout as wait } from 'node:timers/promises';
import { getErrorMessage, requireDefined } from '@undermoon/runtime';
import { type SeededRandom, until, within } from '@undermoon/testkit';
import type { DataHost } from '../chaos/data-host.ts';
import { logEvent } from '../chaos/enter-lab.ts';
import { type Connection, createIoredis, LIBRARIES } from './connections.ts';
import { type Form, FORMS, GET, type Turn, type Write } from './forms.ts';
import { type Family, type Group, type GroupForm, Groups, type Side } from './groups.ts';
import { formatReply, OPEN_WRITES_MAX, readClockUs, TIMEOUT_MS } from './history.ts';

const PAUSE_MS_MAX = 80;
const REST_MS_MAX = 1000;
const RETRY_PAUSE_MS = 250;
const SERVED = { timeoutMs: 30_000, intervalMs: 50 };

/** An entry of the history, as `checker/main.go` reads it. Failed reads are left out. */
export interface Operation extends Omit<Write, 'kind'> {
  readonly kind: Write['kind'] | 'read';
  readonly client: string;
  readonly form: string;
  readonly key: string;
  /** `null` if a write has failed, so that its outcome is unknown. */
  readonly reply: string | null;
  /** Microseconds since the Unix epoch, on a monotonic clock. */
  readonly startedUs: number;
  readonly endedUs: number;
}

interface Key {
  readonly name: string;
  readonly tag: string;
  readonly kind: Write['kind'];
  /** The writes that are in flight or have failed. */
  openWrites: number;
}

interface Client {
  readonly name: string;
  readonly setup?: Form['setup'];
  takeTurn(connection: Connection): Promise<unknown>;
  /** The start of its last successful turn. */
  servedUs: number;
  lastError: string;
}

/** Where clients connect. */
type Entry = Pick<DataHost, 'getAddress'>;

/** The clients that run all the time. */
export interface Cast {
  /** Adds a client for each combination of library, port and form on single keys. */
  readonly hasSingleKeys: boolean;
  /**
   * A client rests this many times as long as its turn took. Otherwise a large cast saturates a small machine, until
   * commands on contended keys time out without a fault. Default: 0.
   */
  readonly restFactor?: number;
  /** Each form has one client, and the libraries take turns. */
  readonly families: readonly (readonly [Family, readonly GroupForm[]])[];
}

/** Runs clients, and records their history. */
export class Workload {
  readonly history: Operation[] = [];
  readonly groups: Groups;
  /** The failures of the clients that run all the time. */
  readonly errors: string[] = [];
  readonly #random: SeededRandom;
  readonly #hosts: readonly Entry[];
  readonly #restFactor: number;
  readonly #clients: Client[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #keys: Key[] = [];
  /** The hash tags that are in use. */
  #tags: readonly string[] = [];
  #lastNumber = 0;
  #isRunning = true;

  constructor(hosts: readonly Entry[], random: SeededRandom, cast: Cast) {
    this.groups = new Groups(random.fork('groups'));
    this.#hosts = hosts;
    this.#random = random;
    this.#restFactor = cast.restFactor ?? 0;
    this.useNewKeys(1);
    for (const [library, create] of Object.entries(LIBRARIES)) {
      for (const port of ['proxy', 'standalone'] as const) {
        for (const form of cast.hasSingleKeys ? FORMS : []) {
          const name = `${library} on the ${port} port: ${form.name}`;
          const takeTurn = (connection: Connection): Promise<unknown> =>
            form.run(this.#createTurn({ name, form }, connection, this.#chooseKey(form)));
          const isCluster = port === 'proxy' && form.isStateful !== true;
          this.#start({ name, setup: form.setup, takeTurn }, port, (address) =>
            create(address, isCluster),
          );
        }
      }
    }
    const libraries = Object.entries(LIBRARIES);
    const offset = random.int(libraries.length);
    for (const [family, forms] of cast.families) {
      for (const [index, form] of forms.entries()) {
        const [library, create] = requireDefined(libraries[(offset + index) % libraries.length]);
        const name = `${library} on ${family.name} ${index}: ${form.name}`;
        const takeTurn = (connection: Connection): Promise<unknown> =>
          this.groups.takeTurn(name, form, connection, this.groups.choose(family, form));
        this.#start({ name, takeTurn }, 'standalone', (address) => create(address, false));
      }
    }
  }

  /** Runs one operation through a host, with the first key on that side. It may fail, as any operation may. */
  async perform(form: GroupForm, host: DataHost, group: Group, side: Side): Promise<void> {
    const name = `${form.name} through ${host.host.name}`;
    const connection = createIoredis(host.standaloneAddress, false);
    try {
      await within('a connection', connection.connect(), TIMEOUT_MS);
      await this.groups.takeTurn(name, form, connection, group, side);
    } catch (error) {
      logEvent(`${name}: ${getErrorMessage(error)}`);
    }
    connection.close();
  }

  /** Moves all clients to keys with new hash tags, and returns the first tag. */
  useNewKeys(tagCount: number): string {
    this.#tags = Array.from({ length: tagCount }, () => `{${this.#random.int(2 ** 30)}}`);
    return requireDefined(this.#tags[0]);
  }

  /** Waits until every client has completed a turn that starts after this call. */
  async untilServed(): Promise<void> {
    const sinceUs = readClockUs();
    const isServed = (): boolean => {
      const client = this.#clients.find(({ servedUs }) => servedUs < sinceUs);
      if (client !== undefined) throw new Error(`${client.name}: ${client.lastError}`);
      return true;
    };
    await until('every client is served', isServed, SERVED);
  }

  /** Reads every key that was ever used, because a fault may have damaged those of an earlier one. */
  async readAllKeys(): Promise<void> {
    const connection = createIoredis(
      this.#random.pick(this.#hosts).getAddress('standalone'),
      false,
    );
    await connection.connect();
    for (const key of this.#keys)
      await GET.run(this.#createTurn({ name: 'last reader', form: GET }, connection, key));
    await this.groups.readAll('last reader', connection);
    connection.close();
  }

  /** Stops the clients, and waits until their last writes are in the history. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  #start(
    parts: Pick<Client, 'name' | 'setup' | 'takeTurn'>,
    port: 'proxy' | 'standalone',
    create: (address: string) => Connection,
  ): void {
    const client = { ...parts, servedUs: 0, lastError: '' };
    this.#clients.push(client);
    this.#loops.push(this.#run(client, port, create));
  }

  /** Runs a client, which is replaced after every failure. */
  async #run(
    client: Client,
    port: 'proxy' | 'standalone',
    create: (address: string) => Connection,
  ): Promise<void> {
    let redirect: string | undefined;
    while (this.#isRunning) {
      const connection = create(redirect ?? this.#random.pick(this.#hosts).getAddress(port));
      try {
        await this.#takeTurns(client, connection);
      } catch (error) {
        client.lastError = getErrorMessage(error);
        redirect = findRedirect(error);
        if (redirect === undefined) this.#report(`${client.name}: ${client.lastError}`);
      }
      connection.close();
      if (redirect === undefined) await wait(RETRY_PAUSE_MS);
    }
  }

  #report(error: string): void {
    this.errors.push(error);
    logEvent(error);
  }

  async #takeTurns(client: Client, connection: Connection): Promise<void> {
    const { setup } = client;
    await within('a connection', connection.connect(), TIMEOUT_MS);
    if (setup) await within('the setup', connection.send('', setup), TIMEOUT_MS);
    while (this.#isRunning) {
      const startedUs = readClockUs();
      // The commands have their own timeout, so that a write is recorded before its turn ends.
      await within('a turn', client.takeTurn(connection), 4 * TIMEOUT_MS);
      client.servedUs = startedUs;
      const restMs = Math.min(REST_MS_MAX, (this.#restFactor * (readClockUs() - startedUs)) / 1000);
      await wait(restMs + this.#random.int(PAUSE_MS_MAX));
    }
  }

  #chooseKey({ writes }: Form): Key {
    const tag = this.#random.pick(this.#tags);
    const keys = this.#keys.filter((key) => key.tag === tag);
    if (writes === undefined && keys.length > 0) return this.#random.pick(keys);
    const kind = writes ?? 'set';
    const usable = keys.find((key) => key.kind === kind && key.openWrites < OPEN_WRITES_MAX);
    if (usable !== undefined) return usable;
    const key = { name: `${tag}${kind}:${keys.length}`, tag, kind, openWrites: 0 };
    this.#keys.push(key);
    return key;
  }

  #createTurn(client: { name: string; form: Form }, connection: Connection, key: Key): Turn {
    const record = (entry: Omit<Operation, 'client' | 'form' | 'endedUs'>): void => {
      const endedUs = readClockUs();
      this.history.push({ client: client.name, form: client.form.name, ...entry, endedUs });
    };
    return {
      connection,
      key: key.name,
      other: this.#random.pick(this.#keys.filter(({ tag }) => tag === key.tag)).name,
      value: `${++this.#lastNumber}`,
      async read(keys, send) {
        const startedUs = readClockUs();
        const replies = (await within('a read', send(), TIMEOUT_MS)) as unknown[];
        for (const [index, name] of keys.entries())
          record({ kind: 'read', key: name, reply: formatReply(replies[index]), startedUs });
        return formatReply(replies[0]);
      },
      async write(write, send) {
        const entry = { ...write, key: key.name, startedUs: readClockUs() };
        key.openWrites++;
        try {
          const reply = await within('a write', send(), TIMEOUT_MS);
          if (reply !== null) record({ ...entry, reply: formatReply(reply) });
          key.openWrites--;
        } catch (error) {
          // Only a redirect proves that the write was not executed.
          if (findRedirect(error) === undefined) record({ ...entry, reply: null });
          else key.openWrites--;
          throw error;
        }
      },
    };
  }
}

function findRedirect(error: unknown): string | undefined {
  return /^MOVED \d+ (\S+)$/.exec(getErrorMessage(error))?.[1];
}
