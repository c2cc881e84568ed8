// Writes enter one queue per thread when their replies arrive, so in the order of each connection. The queue is sent in
// batches, one at a time. Within a batch, writes that could affect each other use the same link to the target.
import type { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { setTimeout as delay, setImmediate } from 'node:timers/promises';
import { omitEchoedArguments } from '@undermoon/resp';
import { getErrorMessage, groupBy, ThrottledLog, withDeadline } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { formatScriptRules } from '../backend/mirrored-users.ts';
import { isOutcomeUnknown } from '../commands/fan-out/send-by-key.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { MirrorSettings } from '../options/stock-plugin-options.ts';
import type { Call, Command, PluginContext } from '../plugins/api/plugin.ts';
import type { CommandObserver, InternalPlugin, ObservedCall } from '../plugins/command-observer.ts';
import { isError } from '../protocol/replies.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { isInCluster } from '../request/routes.ts';
import type { CountEvent } from '../stats/plugin-counters.ts';
import { type CreateProxy, type Destination, encodeText, MirrorTarget } from './mirror-target.ts';
import { mayHaveRun } from './unknown-outcome.ts';
import { getFirstDatabase } from '../protocol/served-databases.ts';
import { WRITING_SCRIPTS } from './writing-scripts.ts';

/** Only a single upstream server runs these. */
const MOVES_KEYS = /^(?:migrate|move|swapdb)$/;
const ALL_RULES = '~* &* +@all';
/** A link needs these commands. Denying one makes the user restricted, so that its scripts are confined. */
const LINK_RULES = '+multi +exec +select +script|load -debug';
const NULL_REPLY = /^(?:_|[$*]-1)/;
/** Errors with which a script is refused before it runs. */
const NOT_STARTED = /^-(?:NOSCRIPT|MOVED|ASK|TRYAGAIN|CROSSSLOT|CLUSTERDOWN|BUSY|LOADING)\b/;
const [MULTI = '', EXEC = ''] = ['MULTI', 'EXEC'].map((name) => encodeText([name]));
const UNKNOWN = 'the outcome of the write is unknown';
const WRITE_OVERHEAD_BYTES = 384;
const BATCH_WRITES_MAX = 1000;
const RETRY_MS = 1000;
/** How long the proxy waits for the target when it starts or stops. */
const WAIT_MS = 2000;

/** A command, or the commands of a transaction. */
interface Write {
  readonly clientId: number;
  readonly context: ProxyContext;
  readonly name: string;
  readonly database: number;
  readonly tenant: Client['session']['tenant'];
  readonly commands: string[];
  readonly digests: string[];
  /** A blocking command does not block in a transaction. */
  readonly needsMulti: boolean;
  /** The rules of a restricted user, if there is a script. */
  rules: string | null;
  reachesOtherDatabases: boolean;
  isDropped: boolean;
  size: number;
}

/** The mirror of one thread. */
export class Mirror implements InternalPlugin {
  readonly plugin: InternalPlugin['plugin'] = {
    name: 'mirror',
    match: ['@write', ...WRITING_SCRIPTS],
    setup: (context) => this.#setup(context),
    close: () => this.#close(),
  };
  readonly #settings: MirrorSettings;
  readonly #options: ProxyOptions;
  readonly #count: CountEvent;
  readonly #target: MirrorTarget;
  readonly #log: ThrottledLog;
  readonly #transactions = new WeakMap<object, Write>();
  readonly #closed = new AbortController();
  readonly #queue: Write[] = [];
  #bytes = 0;
  #call: Call | null = null;
  #state: 'unverified' | 'verified' | 'refused' = 'unverified';
  #sending: Promise<void> | null = null;

  constructor(
    settings: MirrorSettings,
    options: ProxyOptions,
    count: CountEvent,
    create: CreateProxy,
  ) {
    this.#settings = settings;
    this.#options = options;
    this.#count = count;
    this.#target = new MirrorTarget(settings, options, create);
    this.#log = new ThrottledLog(options.logger, 'writes were not mirrored');
  }

  observe(call: ObservedCall, client: Client): CommandObserver | null {
    const { command, type } = call;
    if (type.info?.isCustom === true || command.name.startsWith('function|')) return null;
    if (command.name === 'migrate' && keepsKeys(command)) return null;
    // A script from the reader port cannot write here, but it could on the target.
    if (client.session.isReader) return null;
    const { transaction, tenant, acl } = client.session;
    const isBlocking = command.categories.includes('@blocking');
    const isScript = WRITING_SCRIPTS.has(command.name);
    const mirror = (): void => {
      const write = this.#findWrite(call, client, { transaction, tenant }, isBlocking);
      if (write === null) return;
      if (acl !== null && isScript) write.rules = formatScriptRules(acl);
      this.#append(
        write,
        command.name === 'migrate' ? { name: 'del', args: command.keys } : command,
      );
    };
    return {
      needsBytes: isBlocking,
      onReply: (reply) => {
        const isEmpty = isBlocking && NULL_REPLY.test(reply?.toString('latin1', 0, 3) ?? '');
        if (reply === null || !(isError(reply) || isEmpty)) mirror();
        else if (isOutcomeUnknown(reply)) this.#drop(1, UNKNOWN);
        else if (isScript && !NOT_STARTED.test(reply.toString('latin1', 0, 16)))
          this.#drop(1, 'a script failed, and may have written before that');
      },
      end: (error) => {
        // Without a reply, the proxy itself may have rejected it.
        if (error === undefined && MOVES_KEYS.test(command.name)) this.#drop(1, UNKNOWN);
        else if (error === undefined && transaction === null && !isBlocking) mirror();
        else if (!isBlocking && mayHaveRun(error)) this.#drop(1, UNKNOWN);
      },
    };
  }

  /** Returns the write that a successful command belongs to, or `null` if it has no place on the target. */
  #findWrite(
    { command, client: info }: ObservedCall,
    client: Client,
    { transaction, tenant }: Pick<Client['session'], 'transaction' | 'tenant'>,
    isBlocking: boolean,
  ): Write | null {
    const { name } = command;
    const database = this.#settings.database ?? info.database;
    const source = getFirstDatabase(this.#options);
    const isInSource =
      name === 'flushall' || (info.database === source && !usesOtherDatabase(command));
    if (this.#state === 'refused')
      return this.#drop(1, 'the target has the same data as this proxy');
    if (this.#settings.database !== null && !isInSource)
      return this.#drop(1, `only database ${source} is mirrored to a URL with a database`);
    if (name.startsWith('flush') && isInCluster(client))
      return this.#drop(1, 'a flush on the cluster port covers only one proxy');
    // The elements of EXEC's reply arrive together, before the queue is read.
    const open = transaction === null ? undefined : this.#transactions.get(transaction);
    if (open?.database === database) return open;
    const write = {
      clientId: info.id,
      context: client.context,
      name: transaction === null ? name : 'exec',
      database,
      tenant,
      commands: [],
      digests: [],
      needsMulti: transaction !== null || isBlocking,
      rules: null,
      reachesOtherDatabases: false,
      isDropped: false,
      size: 0,
    };
    if (transaction !== null) this.#transactions.set(transaction, write);
    this.#queue.push(write);
    this.#sending ??= this.#sendAll();
    return write;
  }

  #append(write: Write, { name, args }: Pick<Command, 'name' | 'args'>): void {
    if (write.isDropped) return;
    const rulesBytes = WRITING_SCRIPTS.has(name) ? (write.rules?.length ?? 0) : 0;
    const size = args.reduce(
      (sum, arg) => sum + arg.length + 16,
      WRITE_OVERHEAD_BYTES + rulesBytes,
    );
    if (this.#bytes + size > this.#settings.bytesMax) {
      // What a transaction writes between two SELECTs is never mirrored in part.
      write.isDropped = true;
      this.#bytes -= write.size;
      this.#queue.splice(this.#queue.lastIndexOf(write), 1);
      this.#drop(1, 'the buffer is full');
      return;
    }
    this.#bytes += size;
    write.size += size;
    write.commands.push(encodeText([name.replace(/\|.*/s, ''), ...args]));
    if (name === 'evalsha') write.digests.push(String(args[0]).toLowerCase());
    write.reachesOtherDatabases ||= name === 'flushall' || name === 'copy' || MOVES_KEYS.test(name);
  }

  #drop(count: number, reason: string): null {
    this.#count('mirrorDroppedTotal', count);
    this.#log.warn(reason, { reason });
    return null;
  }

  async #setup({ thread, call }: PluginContext): Promise<void> {
    this.#call = call;
    if (thread !== 0) return;
    await withDeadline(systemClock, WAIT_MS, this.#target.connect(), () => null).catch(
      (error: unknown) => {
        const reason = describeConnectError(error);
        // A target that is down may come back, but a wrong login or database is a configuration error.
        if (!/Check the (?:login|database)/.test(reason))
          return this.#options.logger.warn({ reason }, 'the target of the mirror is unreachable');
        this.#target.destroy();
        throw new Error(reason);
      },
    );
  }

  async #close(): Promise<void> {
    await withDeadline(systemClock, WAIT_MS, this.#sending, () => null);
    this.#closed.abort();
    this.#target.destroy();
    const { length } = this.#queue.splice(0);
    if (length > 0) this.#drop(length, 'the proxy has shut down');
    // The writes in flight now fail, and are counted.
    await withDeadline(systemClock, RETRY_MS, this.#sending, () => null);
  }

  async #sendAll(): Promise<void> {
    const { signal } = this.#closed;
    await setImmediate();
    while (this.#queue.length > 0 && !signal.aborted) {
      try {
        await this.#target.connect();
        if (this.#state === 'unverified') await this.#verify();
        else await this.#sendBatch(this.#queue.splice(0, measureBatch(this.#queue)));
      } catch (error) {
        if (!signal.aborted) this.#log.warn('connect', { reason: describeConnectError(error) });
        await delay(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
    this.#sending = null;
  }

  /** Checks that a key written to the target does not appear behind this proxy, whatever names the two have. */
  async #verify(): Promise<void> {
    const key = `mirror-probe:${randomUUID()}`;
    const destination = { database: this.#settings.database ?? 0, grant: undefined };
    let [error] = await this.#target.send(destination, [
      [encodeText(['PSETEX', key, '60000', '1'])],
    ]);
    let isSame = false;
    if (error === undefined) {
      try {
        isSame = (await this.#call?.('DEL', key)) === 1;
      } catch (cause) {
        error = getErrorMessage(cause);
      }
      await this.#target.send(destination, [[encodeText(['DEL', key])]]);
    }
    // Without the permission, only the addresses can be compared, which has been done at startup.
    if (error !== undefined && !error.startsWith('NOPERM')) throw new Error(error);
    this.#state = isSame ? 'refused' : 'verified';
    if (!isSame) return;
    this.#options.logger.error(
      {},
      'mirroring is disabled: its URL leads to the data of this proxy',
    );
    this.#count('mirrorDroppedTotal', this.#queue.splice(0).length);
  }

  async #sendBatch(batch: readonly Write[]): Promise<void> {
    const links = [...groupBy(batch, getLinkId).values()];
    await Promise.all(links.map((writes) => this.#sendOnLink(writes)));
    this.#target.trim();
  }

  async #sendOnLink(writes: readonly [Write, ...Write[]]): Promise<void> {
    let errors: readonly (string | undefined)[];
    try {
      const [first] = writes;
      const loads = await listScriptLoads(first.context, writes);
      const groups = writes.map(({ commands, needsMulti }) =>
        needsMulti ? [MULTI, ...commands, EXEC] : commands,
      );
      const all = await this.#target.send(this.#getDestination(first), [...loads, ...groups]);
      errors = all.slice(loads.length);
    } catch (error) {
      errors = writes.map(() => getErrorMessage(error));
    }
    for (const [i, { name, size }] of writes.entries()) {
      const error = errors[i];
      this.#bytes -= size;
      this.#count(error === undefined ? 'mirrorSentTotal' : 'mirrorFailedTotal');
      if (error !== undefined)
        this.#log.warn(name, { command: name, reason: omitEchoedArguments(error) });
    }
  }

  #getDestination({ database, tenant, rules }: Write): Destination {
    const needsGrant = this.#settings.scriptUsers || tenant !== null || rules !== null;
    const grant = { ...tenant, rules: `${rules ?? ALL_RULES} ${LINK_RULES}` };
    return { database, grant: needsGrant ? grant : undefined };
  }
}

function getLinkId({ database, tenant, rules }: Write): string {
  return `${database} ${tenant?.keyPrefix} ${tenant?.channelPrefix} ${rules}`;
}

/** Returns how many writes can be sent at once: each client, and each tenant's database, may use only one link. */
function measureBatch(queue: readonly Write[]): number {
  const links = new Map<string | number, string>();
  for (const [i, write] of queue.entries()) {
    if (write.reachesOtherDatabases) return Math.max(i, 1);
    const link = getLinkId(write);
    const users = [write.clientId, `${write.database} ${write.tenant?.keyPrefix}`];
    if (i === BATCH_WRITES_MAX || users.some((user) => (links.get(user) ?? link) !== link))
      return i;
    for (const user of users) links.set(user, link);
  }
  return queue.length;
}

/** The target may have restarted, or never have seen the scripts that clients have loaded. */
async function listScriptLoads(
  context: ProxyContext,
  writes: readonly Write[],
): Promise<string[][]> {
  const digests = [...new Set(writes.flatMap((write) => write.digests))];
  const find = (digest: string): Promise<Buffer | null> =>
    context.scriptLookup.findBody(context, digest);
  const bodies = await Promise.all(digests.map(find));
  return bodies.flatMap((body) => (body === null ? [] : [[encodeText(['SCRIPT', 'LOAD', body])]]));
}

function usesOtherDatabase({ name, args }: Command): boolean {
  if (name === 'move' || name === 'swapdb') return true;
  return name === 'copy' && args.slice(2).some((arg) => Number(arg.toString()) > 0);
}

/** Checks for the COPY option of MIGRATE. */
function keepsKeys({ args }: Command): boolean {
  for (let i = 5; i < args.length; i++) {
    const option = String(args[i]).toUpperCase();
    if (option === 'COPY' || option === 'KEYS') return option === 'COPY';
    if (option === 'AUTH') i++;
    else if (option === 'AUTH2') i += 2;
  }
  return false;
}

function describeConnectError(error: unknown): string {
  return getErrorMessage(error)
    .replace('Cannot use upstream', 'cannot use url')
    .replaceAll(/, or backend_username and backend_password[^.]*/g, '');
}
