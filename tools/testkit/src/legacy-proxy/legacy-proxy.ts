import { once } from 'node:events';
import { freePort } from '../free-port.ts';
import { createServer, type Socket } from 'node:net';
import { type RespValue, RespWriter } from '@undermoon/resp';
import { getBulkStrings, errorReply, LegacyLinks, readValues, writeSoon } from './legacy-links.ts';
import {
  covers,
  type LegacyMetadata,
  parseLegacyMetadata,
  computeSlot,
  takeSlots,
} from './legacy-metadata.ts';
import { OK, type LegacyScanOptions, type LegacyState, LegacyTask } from './legacy-task.ts';

/** Listen address and scan settings of a simulated 0.6.2 proxy. It ignores the CONFIG section of its metadata. */
export interface LegacyProxyOptions extends LegacyScanOptions {
  /** Defaults to a free port on 127.0.0.1. */
  readonly address?: string;
}

/**
 * Simulates the slot migration of an undermoon 0.6.2 proxy, including the ways in which it can lose data. It routes
 * each command by its first key, has no CLUSTER commands, and does not change replication roles.
 */
export interface LegacyProxy {
  readonly address: string;
  /** Returns the state of each migration, as reported by UMCTL INFO. */
  states(): readonly string[];
  /** Simulates the expiry of `migration_max_migration_time`: sends FINALSWITCH even if keys remain. */
  expire(): void;
  destroy(): void;
}

const SWITCHES: Readonly<Record<string, LegacyState>> = {
  PRECHECK: 'PRE_CHECK',
  PRESWITCH: 'PRE_SWITCH',
  FINALSWITCH: 'SWITCH_COMMITTED',
};

/**
 * Starts a simulated 0.6.2 proxy in this process. It has no metadata until it receives an uncompressed UMCTL
 * SETCLUSTER.
 */
export async function startLegacyProxy(options: LegacyProxyOptions = {}): Promise<LegacyProxy> {
  const proxy = new SimulatedProxy(options);
  await proxy.listen();
  return proxy;
}

class SimulatedProxy implements LegacyProxy {
  address = '';
  readonly #options: LegacyProxyOptions;
  readonly #server = createServer({ noDelay: true }, (socket) => this.#serve(socket));
  readonly #sockets = new Set<Socket>();
  readonly #links = new LegacyLinks();
  #metadata: LegacyMetadata = { epoch: 0, cluster: '', entries: [] };
  #roles: string[][] = [];
  #tasks: readonly LegacyTask[] = [];

  constructor(options: LegacyProxyOptions) {
    this.#options = options;
  }

  async listen(): Promise<void> {
    const [host, port] = (this.#options.address ?? `127.0.0.1:${await freePort()}`).split(':');
    await once(this.#server.listen(Number(port), host), 'listening');
    const bound = this.#server.address();
    this.address = `${host}:${typeof bound === 'object' ? bound?.port : port}`;
  }

  states(): readonly string[] {
    return this.#tasks.map(({ state }) => state);
  }

  expire(): void {
    for (const task of this.#tasks) task.expire();
  }

  destroy(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
    for (const task of this.#tasks) task.stop();
    this.#links.close();
  }

  #serve(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    const writer = new RespWriter();
    let tail = Promise.resolve();
    readValues(socket, (request) => {
      const args = getBulkStrings(request);
      const name = String(args[0]).toUpperCase();
      // UMSYNC starts only after all earlier commands on its connection have completed.
      const begun = name === 'UMSYNC' ? null : this.#run(name, args);
      tail = tail.then(async () => {
        const reply = await (begun ?? this.#run(name, args));
        writeValue(writer, reply);
        return writeSoon(socket, writer.take());
      });
    });
  }

  async #run(name: string, args: readonly Buffer[]): Promise<RespValue> {
    if (name === 'PING' || name === 'ASKING') return OK;
    // Like 0.6.2, never forwards AUTH. Redis 8 would leave out the reply in a pipeline.
    if (name === 'AUTH') return errorReply('no password configured');
    if (name === 'UMCTL') return this.#control(args.slice(1).map(String));
    const key = args[name.startsWith('EVAL') ? 3 : 1];
    if (key === undefined) return errorReply('missing key');
    const slot = computeSlot(key);
    const task = this.#tasks.find(({ slots }) => covers(slots, slot));
    const isSource = task?.slots.tag === 'MIGRATING';
    if (name === 'UMSYNC')
      return isSource ? task.sync(key) : errorReply('MIGRATION_TASK_NOT_FOUND');
    if (isSource && !task.state.startsWith('PRE_'))
      return errorReply(`MOVED ${slot} ${task.destination.proxy}`);
    if (task !== undefined && !isSource) {
      if (task.state === 'PRE_CHECK') return errorReply(`MOVED ${slot} ${task.source.proxy}`);
      if (!(await task.fetch(name, key)))
        return errorReply('MIGRATION_FORWARD: failed to access source node');
    }
    const owner = this.#metadata.entries.find((entry) => covers(entry, slot));
    if (owner === undefined) return errorReply('ERR_CLUSTER_NOT_FOUND');
    if (!owner.isLocal) return errorReply(`MOVED ${slot} ${owner.address}`);
    const blocking = this.#tasks.find(
      ({ window, source }) => window !== null && source.node === owner.address,
    );
    if (blocking === undefined) return this.#links.send(owner.address, args);
    await blocking.window;
    return this.#run(name, args);
  }

  #control([verb = '', ...args]: readonly string[]): RespValue {
    const state = SWITCHES[verb];
    if (state !== undefined) return this.#switch(state, args);
    const { epoch, cluster } = this.#metadata;
    switch (verb) {
      case 'SETCLUSTER':
        return this.#setCluster(parseLegacyMetadata(args));
      case 'SETREPL':
        this.#roles = parseRoles(args.slice(2));
        return OK;
      case 'GETEPOCH':
        return { type: 'integer', value: epoch };
      case 'INFOMGR':
        return toReply(
          this.#tasks.filter((task) => task.state === 'SWITCH_COMMITTED').map(({ name }) => name),
        );
      case 'INFO': {
        const migrations = this.#tasks.map(
          (task) =>
            `${task.slots.list} ${task.source.node} -> ${task.destination.node} ${task.state}`,
        );
        return toReply([
          'Cluster',
          [cluster],
          'Replication',
          this.#roles,
          'Migration',
          [`name: ${cluster}`, ...migrations],
        ]);
      }
      default:
        return errorReply('Invalid sub command');
    }
  }

  /** Like 0.6.2, checks the version last and ignores both extra arguments and the previous state. */
  #switch(state: LegacyState, [version, cluster, ...args]: readonly string[]): RespValue {
    const { list, meta, tag } = takeSlots(args);
    if (tag === null) return errorReply('Invalid Arg');
    if (this.#metadata.epoch < Number(meta[0])) return errorReply('NOT_READY_FOR_SWITCHING');
    const task = this.#tasks.find(
      ({ name }) => name === [cluster, 'IMPORTING', list, ...meta].join(' '),
    );
    if (task === undefined) return errorReply('TASK_NOT_FOUND');
    if (version !== 'mgr-0.2') return errorReply('switch failed: IncompatibleVersion');
    task.state = state;
    return OK;
  }

  #setCluster(metadata: LegacyMetadata): RespValue {
    if (metadata.epoch <= this.#metadata.epoch) return errorReply('OLD_EPOCH');
    const before = this.#tasks;
    this.#metadata = metadata;
    this.#tasks = metadata.entries
      .filter(({ isLocal, tag }) => isLocal && tag !== null)
      .map((slots) => new LegacyTask(metadata.cluster, slots, this.#options))
      .map((task) => before.find(({ name }) => name === task.name) ?? task);
    for (const task of before) if (!this.#tasks.includes(task)) task.stop();
    for (const task of this.#tasks) {
      if (before.includes(task) || task.slots.tag !== 'MIGRATING') continue;
      void task.give(() => this.#links.send(task.source.node, ['PING']));
    }
    return OK;
  }
}

function writeValue(writer: RespWriter, reply: RespValue): void {
  if (reply.type === 'array') {
    writer.array(reply.items.length);
    for (const item of reply.items) writeValue(writer, item);
  } else if (reply.type === 'bulk') writer.bulk(reply.value);
  else if (reply.type === 'integer') writer.integer(reply.value);
  else if (reply.type === 'simple' || reply.type === 'error') writer[reply.type](reply.value);
  else writer.null();
}

function parseRoles(args: string[]): string[][] {
  const roles = [];
  while (args.length > 0) {
    const [role, cluster, node, count] = args.splice(0, 4);
    const other = role === 'master' ? 'replica' : 'master';
    const peers = Array.from(
      { length: Number(count) },
      () => `${other}:${args.splice(0, 2).join('@')}\n`,
    );
    roles.push([`cluster:${cluster}\n`, `role:${role}\n`, `node_address:${node}\n`, ...peers]);
  }
  return roles;
}

type Nested = string | readonly Nested[];

function toReply(nested: Nested): RespValue {
  if (typeof nested === 'string') return { type: 'bulk', value: Buffer.from(nested) };
  return { type: 'array', items: nested.map(toReply) };
}
