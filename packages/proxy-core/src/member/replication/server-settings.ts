import {
  BACKLOG_SETTING,
  chooseBacklog,
  findRedisSettingName,
  findRedisSettingScope,
  findServerValue,
  OUTPUT_LIMIT_SETTING,
  type RedisSettingProblem,
  type RedisSettings,
  resolveRedisSettings,
  type StoredRedisSettings,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { type Clock, getOrCreate, type Logger, ok } from '@undermoon/runtime';
import {
  findReplicaLimit,
  UNSTORED_SERVER_PARAMETERS,
} from '../../protocol/server-parameter-names.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { readConfig } from './server-queries.ts';

/** The result of sending a stored value to the connected server process. */
interface Attempt {
  readonly value: string;
  /** The monotonic time of the attempt, from which the retry of a rejected value is timed. */
  readonly at: number;
  /** The server's error reply, or `null` if it has accepted the value. */
  readonly error: string | null;
  /** The server's own spelling of the value, such as `1048576` for `1mb`. `null` if it has not reported one. */
  readonly expected: string | null;
  /** The value at the last `refresh`. A difference from `expected` is drift. */
  actual: string | null;
}

type Setting = readonly [name: string, value: string];

const RETRY_REJECTED_MS = 30_000;

/**
 * Applies the cluster's Redis settings to one server: on every new connection, and when a stored value changes. A
 * later change on the server itself is reported as drift but not reverted, so that it works while the broker is down.
 */
export class ServerSettings {
  /** Counts the times that stored settings were sent, so that cached values can be read again. */
  sentCount = 0;
  readonly #client: RedisControlClient;
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  readonly #checkChangeable: () => Promise<boolean>;
  /** The stored settings, which are those in the broker's metadata, as far as they apply to servers. */
  #desired: RedisSettings = {};
  /** True if the desired backlog only follows from `maxmemory`. */
  #isBacklogDerived = false;
  /** The last backlog that the server got from the cluster's settings, which tells it from one of its own. */
  #sentBacklog = '';
  /** The last attempt for each setting, by name. A desired setting without one is due. */
  readonly #attempts = new Map<string, Attempt>();
  /** The parameters that a cluster can change, as they were when this proxy first saw the process. */
  #originals: ReadonlyMap<string, string> | null = null;
  /** The values from before the calls of `set` whose outcome in the broker is still open, by name. */
  readonly #replaced = new Map<string, string>();
  /** The end of the task queue. Tasks run one at a time, so that a read never overlaps a change. */
  #queue: Promise<unknown> = Promise.resolve();
  /** The calls of `set` and `reapply` that have not started, by their arguments. */
  readonly #queuedSets = new Map<string, Promise<ControlResult<RedisSettings>>>();
  readonly #queuedReads = new Map<string, Promise<void>>();

  /** `checkChangeable` guards every change, because a setting such as `maxmemory` can delete keys. */
  constructor(
    client: RedisControlClient,
    options: { readonly clock: Clock; readonly logger: Logger },
    checkChangeable: () => Promise<boolean>,
  ) {
    this.#client = client;
    this.#checkChangeable = checkChangeable;
    this.#options = options;
  }

  /** Empty while the server is unreachable, because nothing is known about it then. */
  get problems(): RedisSettingProblem[] {
    if (!this.#client.isConnected) return [];
    return Object.entries(this.#desired).flatMap(([name, value]): RedisSettingProblem[] => {
      const setting = { server: this.#client.address, name, value };
      const attempt = this.#attempts.get(name);
      if (attempt?.value !== value) return [{ ...setting, kind: 'pending', detail: '' }];
      const { error, expected, actual } = attempt;
      if (error !== null) return [{ ...setting, kind: 'rejected', detail: error }];
      return actual === expected ? [] : [{ ...setting, kind: 'drift', detail: actual ?? '' }];
    });
  }

  /** True if `apply` has something to send. */
  get isDue(): boolean {
    return this.#client.isConnected && this.#listDue().length > 0;
  }

  /** Replaces the stored settings. A removed one keeps its value on the server. */
  setDesired(config: StoredRedisSettings): void {
    const settings = resolveRedisSettings(config);
    const isBacklogDerived = config.redis?.[BACKLOG_SETTING] === undefined;
    // A stored backlog applies even if it equals the derived one, which the server may have been spared.
    if (isBacklogDerived !== this.#isBacklogDerived) this.forget([BACKLOG_SETTING]);
    this.#isBacklogDerived = isBacklogDerived;
    this.#desired = Object.fromEntries(
      Object.entries(settings).flatMap(([name, stored]) => {
        // The proxies enforce the rest, including all classes of the output buffer limit except `replica`.
        const value = isForServers(name) ? findServerValue(name, stored) : null;
        return value === null ? [] : [[name, value]];
      }),
    );
    this.forget([...this.#attempts.keys()].filter((name) => settings[name] === undefined));
  }

  /** Makes `apply` send these settings again; by default, all of them. */
  forget(names: readonly string[] = [...this.#attempts.keys()]): void {
    for (const name of names) this.#attempts.delete(name);
  }

  /**
   * Sends the named settings again if the server's values differ from the stored ones, and any that are due. Never
   * rejects.
   */
  async reapply(names: readonly string[]): Promise<void> {
    for (const name of names) this.#replaced.delete(name);
    await this.#enqueueShared(this.#queuedReads, names, async () => {
      const stored = names.filter((name) => this.#attempts.has(name));
      const values = await this.#read(stored);
      this.forget(
        stored.filter(
          (name, i) => values[i] === null || values[i] !== this.#attempts.get(name)?.expected,
        ),
      );
    });
    await this.apply();
  }

  /** Sends the settings that are due. Resolves when none are left or the server does not reply. Never rejects. */
  apply(): Promise<void> {
    return this.#enqueue(async () => {
      if (!this.isDue || !(await this.#checkChangeable())) return;
      while (this.isDue) if (!(await this.#send(this.#listDue()))) return;
    });
  }

  /**
   * Restores the server's own values, so that another cluster does not inherit an eviction policy, for example.
   * Resolves to the reason if that fails, and otherwise to `null`.
   */
  restore(): Promise<string | null> {
    this.forget();
    return this.#enqueue(async () => {
      // Forget again, because the tasks ahead in the queue may have recorded new attempts.
      this.forget();
      if (this.#originals === null) return null;
      const current = await this.#readAll();
      if (!current.ok) return `cannot read its settings: ${current.message}`;
      let problem = null;
      for (const [name, value] of this.#originals) {
        if ((current.value.get(name) ?? value) === value) continue;
        const reply = await this.#client.request(['CONFIG', 'SET', name, value]);
        if (!reply.ok) problem = `cannot revert the setting ${name}: ${reply.message}`;
      }
      return problem;
    });
  }

  /** Called for a new server process, whose own values are those of its configuration file. */
  onRestart(): void {
    this.#originals = null;
    this.#sentBacklog = '';
    this.#replaced.clear();
  }

  /** Reads the current values, in order to detect drift. */
  async refresh(): Promise<void> {
    if (this.#originals === null) await this.#enqueue(() => this.#saveOriginals());
    if (this.#attempts.size === 0) return;
    await this.#enqueue(async () => {
      const attempts = [...this.#attempts];
      const values = await this.#read(attempts.map(([name]) => name));
      for (const [index, [, attempt]] of attempts.entries()) {
        if (attempt.expected !== null) attempt.actual = values[index] ?? attempt.actual;
      }
    });
  }

  /**
   * Runs a client's CONFIG SET. Resolves to the stored settings whose values the client has only spelled differently,
   * such as `1gb` for `1024mb`, so that the broker need not store them again. Reading them back reveals that.
   */
  set(args: readonly string[]): Promise<ControlResult<RedisSettings>> {
    return this.#enqueueShared(this.#queuedSets, args, async () => {
      // Skip a server whose data must be left alone. A disconnected one goes on, so that its request fails.
      if (this.#client.isConnected && !(await this.#checkChangeable())) return ok({});
      await this.#saveOriginals();
      const names = args.flatMap((arg, i) => (i % 2 === 0 && findRedisSettingName(arg)) || []);
      const before = await this.#read(names);
      const reply = await this.#client.request(['CONFIG', 'SET', ...args]);
      if (!reply.ok) return reply;
      for (const [index, name] of names.entries()) {
        const value = this.#replaced.get(name) ?? before[index];
        if (typeof value === 'string') this.#replaced.set(name, value);
      }
      const getGiven = (name: string): string | undefined =>
        args.find((_, i) => i % 2 === 1 && findRedisSettingName(args[i - 1] ?? '') === name);
      const applied = [...this.#attempts].filter(([name, { value, expected }]) => {
        const given = getGiven(name);
        const isKnown = value === this.#desired[name] && expected !== null;
        return given !== undefined && isKnown && !differsInHiddenFlag(name, given, value);
      });
      const values = await this.#read(applied.map(([name]) => name));
      const same = applied.filter(([, { expected }], i) => values[i] === expected);
      return ok(Object.fromEntries(same.map(([name, { value }]) => [name, value])));
    });
  }

  /** Undoes `set` for settings that the broker has not stored. Never rejects. */
  revert(names: readonly string[]): Promise<void> {
    return this.#enqueue(async () => {
      const replaced = [...this.#replaced].filter(([name]) => names.includes(name));
      for (const name of names) this.#replaced.delete(name);
      if (replaced.length > 0) await this.#client.request(['CONFIG', 'SET', ...replaced.flat()]);
    });
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(task);
    this.#queue = result;
    return result;
  }

  /** Like `#enqueue`, but joins a task with the same arguments that has not started. */
  #enqueueShared<T>(
    queued: Map<string, Promise<T>>,
    args: readonly string[],
    task: () => Promise<T>,
  ): Promise<T> {
    const key = JSON.stringify(args);
    return getOrCreate(queued, key, () =>
      this.#enqueue(() => {
        queued.delete(key);
        return task();
      }),
    );
  }

  /** Lists the settings whose desired value has not been sent, or was rejected long enough ago for a retry. */
  #listDue(): Setting[] {
    const retryBefore = this.#options.clock.monotonicMs() - RETRY_REJECTED_MS;
    return Object.entries(this.#desired).filter(([name, value]) => {
      const attempt = this.#attempts.get(name);
      return attempt?.value !== value || (attempt.error !== null && attempt.at < retryBefore);
    });
  }

  /** Sends settings, and records an `Attempt` for each. Resolves to false if the server did not reply. */
  async #send(settings: readonly Setting[]): Promise<boolean> {
    await this.#saveOriginals();
    const sent = new Map(settings);
    for (const name of sent.keys()) this.#replaced.delete(name);
    const backlog = sent.get(BACKLOG_SETTING);
    if (backlog !== undefined) {
      const chosen = await this.#chooseBacklog(backlog);
      if (chosen === null) return false;
      sent.set(BACKLOG_SETTING, chosen);
      if (chosen === backlog) this.#sentBacklog = backlog;
    }
    // One atomic command, so that a new `maxmemory` never meets the old eviction policy.
    const reply = await this.#client.request(['CONFIG', 'SET', ...[...sent].flat()]);
    this.sentCount++;
    const error = isRejected(reply) ? reply.message : null;
    if (!reply.ok && error === null) return false;
    if (error !== null && settings.length > 1) {
      // Isolate the rejected ones. The reverse order puts `maxmemory-policy` before `maxmemory`.
      for (const setting of settings.toReversed()) if (!(await this.#send([setting]))) return false;
      return true;
    }
    const values = error === null ? await this.#read(settings.map(([name]) => name)) : [];
    if (!this.#client.isConnected) return false;
    const { clock, logger } = this.#options;
    for (const [index, [name, value]] of settings.entries()) {
      if (error !== null && error !== this.#attempts.get(name)?.error) {
        const fields = { node: this.#client.address, name, value, reason: error };
        logger.warn(fields, 'Redis server rejected a cluster setting');
      }
      const expected = values[index] ?? null;
      const at = clock.monotonicMs();
      this.#attempts.set(name, { value, at, error, expected, actual: expected });
    }
    return true;
  }

  /** Resolves to `null` if the server did not reply. */
  async #chooseBacklog(desired: string): Promise<string | null> {
    if (!this.#isBacklogDerived) return desired;
    const values = await this.#readAll();
    if (!values.ok) return null;
    return chooseBacklog(desired, {
      current: values.value.get(BACKLOG_SETTING) ?? '',
      initialMaxMemory: this.#originals?.get('maxmemory') ?? '',
      lastSent: this.#sentBacklog,
    });
  }

  async #saveOriginals(): Promise<void> {
    if (this.#originals !== null) return;
    const values = await this.#readAll();
    if (values.ok) this.#originals = values.value;
  }

  /** Reads the parameters that clients may set. There are none if the server rejects CONFIG. */
  async #readAll(): Promise<ControlResult<ReadonlyMap<string, string>>> {
    const reply = await this.#client.request(['CONFIG', 'GET', '*']);
    const values = new Map<string, string>();
    if (isRejected(reply)) return ok(values);
    if (!reply.ok) return reply;
    const items = reply.value.type === 'array' ? reply.value.items.map(getReplyText) : [];
    for (let index = 0; index + 1 < items.length; index += 2) {
      const name = items[index] ?? '';
      if (UNSTORED_SERVER_PARAMETERS.has(name) || isForServers(name))
        values.set(name, findServerValue(name, items[index + 1] ?? '') ?? '');
    }
    // A replica that resumes from a snapshot starts with this placeholder, and has no AOF only until it has loaded.
    if (items[items.indexOf('replicaof') + 1] === '127.0.0.1 0') values.delete('appendonly');
    return ok(values);
  }

  /** Reads these parameters, with `null` for each failure. Of the output buffer limit, it keeps the `replica` class. */
  #read(names: readonly string[]): Promise<(string | null)[]> {
    return Promise.all(
      names.map(async (name) => {
        const value = await readConfig(this.#client, name);
        return name === OUTPUT_LIMIT_SETTING ? findReplicaLimit(value ?? '') : value;
      }),
    );
  }
}

/** CONFIG GET of Redis 7 omits the event class `n` if the value has `A`, which does not include it. */
function differsInHiddenFlag(name: string, one: string, other: string): boolean {
  return name === 'notify-keyspace-events' && one.includes('n') !== other.includes('n');
}

function isForServers(name: string): boolean {
  const scope = findRedisSettingScope(name);
  return scope === 'servers' || scope === 'both';
}
