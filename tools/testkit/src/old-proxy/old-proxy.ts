import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { type RespValue, RespWriter } from '@undermoon/resp';
import { bulksOf, errorOf, OldLinks, readValues, writeSoon } from './old-links.ts';
import { covers, type OldMetadata, parseOldMetadata, slotOf, takeSlots } from './old-metadata.ts';
import { OK, type OldScanOptions, type OldState, OldTask } from './old-task.ts';

/** Where a stand-in listens, and how it scans. The configuration in its metadata has no effect. */
export interface OldProxyOptions extends OldScanOptions {
  /** Default: a free port of 127.0.0.1. */
  readonly address?: string;
}

/**
 * A stand-in for a proxy of undermoon 0.6.2, as far as moves of slots go, with the ways in which those lose data. It
 * routes each command by its first key, knows no CLUSTER commands, and leaves the roles of its servers alone.
 */
export interface OldProxy {
  readonly address: string;
  /** The states of its moves, as UMCTL INFO names them. */
  states(): readonly string[];
  /** Lets `migration_max_migration_time` be over: it sends FINALSWITCH, whatever is left. */
  expire(): void;
  destroy(): void;
}

const SWITCHES: Readonly<Record<string, OldState>> = {
  PRECHECK: 'PRE_CHECK',
  PRESWITCH: 'PRE_SWITCH',
  FINALSWITCH: 'SWITCH_COMMITTED',
};

/** Starts one in this process. It has no metadata until it gets UMCTL SETCLUSTER, without compression. */
export async function startOldProxy(options: OldProxyOptions = {}): Promise<OldProxy> {
  const proxy = new StandIn(options);
  await proxy.listen();
  return proxy;
}

class StandIn implements OldProxy {
  address = '';
  readonly #options: OldProxyOptions;
  readonly #server = createServer({ noDelay: true }, (socket) => this.#serve(socket));
  readonly #sockets = new Set<Socket>();
  readonly #links = new OldLinks();
  #metadata: OldMetadata = { epoch: 0, cluster: '', entries: [] };
  #roles: string[][] = [];
  #tasks: readonly OldTask[] = [];

  constructor(options: OldProxyOptions) {
    this.#options = options;
  }

  async listen(): Promise<void> {
    const [host, port] = (this.#options.address ?? '127.0.0.1:0').split(':');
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
      const words = bulksOf(request);
      const name = String(words[0]).toUpperCase();
      // UMSYNC begins only when all before it on its connection is answered.
      const begun = name === 'UMSYNC' ? null : this.#run(name, words);
      tail = tail.then(async () => {
        const reply = await (begun ?? this.#run(name, words));
        writeValue(writer, reply);
        return writeSoon(socket, writer.take());
      });
    });
  }

  async #run(name: string, words: readonly Buffer[]): Promise<RespValue> {
    if (name === 'PING' || name === 'ASKING') return OK;
    if (name === 'UMCTL') return this.#control(words.slice(1).map(String));
    const key = words[name.startsWith('EVAL') ? 3 : 1];
    if (key === undefined) return errorOf('missing key');
    const slot = slotOf(key);
    const task = this.#tasks.find(({ slots }) => covers(slots, slot));
    const isSource = task?.slots.tag === 'MIGRATING';
    if (name === 'UMSYNC') return isSource ? task.sync(key) : errorOf('MIGRATION_TASK_NOT_FOUND');
    if (isSource && !task.state.startsWith('PRE_'))
      return errorOf(`MOVED ${slot} ${task.destination.proxy}`);
    if (task !== undefined && !isSource) {
      if (task.state === 'PRE_CHECK') return errorOf(`MOVED ${slot} ${task.source.proxy}`);
      if (!(await task.fetch(name, key)))
        return errorOf('MIGRATION_FORWARD: failed to access source node');
    }
    const owner = this.#metadata.entries.find((entry) => covers(entry, slot));
    if (owner === undefined) return errorOf('ERR_CLUSTER_NOT_FOUND');
    if (!owner.isLocal) return errorOf(`MOVED ${slot} ${owner.address}`);
    const blocking = this.#tasks.find(
      ({ window, source }) => window !== null && source.node === owner.address,
    );
    if (blocking === undefined) return this.#links.ask(owner.address, words);
    await blocking.window;
    return this.#run(name, words);
  }

  #control([verb = '', ...words]: readonly string[]): RespValue {
    const state = SWITCHES[verb];
    if (state !== undefined) return this.#switch(state, words);
    const { epoch, cluster } = this.#metadata;
    switch (verb) {
      case 'SETCLUSTER':
        return this.#setCluster(parseOldMetadata(words));
      case 'SETREPL':
        this.#roles = rolesOf(words.slice(2));
        return OK;
      case 'GETEPOCH':
        return { type: 'integer', value: epoch };
      case 'INFOMGR':
        return replyOf(
          this.#tasks.filter((task) => task.state === 'SWITCH_COMMITTED').map(({ name }) => name),
        );
      case 'INFO': {
        const moves = this.#tasks.map(
          (task) =>
            `${task.slots.list} ${task.source.node} -> ${task.destination.node} ${task.state}`,
        );
        return replyOf([
          'Cluster',
          [cluster],
          'Replication',
          this.#roles,
          'Migration',
          [`name: ${cluster}`, ...moves],
        ]);
      }
      default:
        return errorOf('Invalid sub command');
    }
  }

  /** The version is looked at last, further words not at all, and neither is the state before. */
  #switch(state: OldState, [version, cluster, ...words]: readonly string[]): RespValue {
    const { list, meta, tag } = takeSlots(words);
    if (tag === null) return errorOf('Invalid Arg');
    if (this.#metadata.epoch < Number(meta[0])) return errorOf('NOT_READY_FOR_SWITCHING');
    const task = this.#tasks.find(
      ({ name }) => name === [cluster, 'IMPORTING', list, ...meta].join(' '),
    );
    if (task === undefined) return errorOf('TASK_NOT_FOUND');
    if (version !== 'mgr-0.2') return errorOf('switch failed: IncompatibleVersion');
    task.state = state;
    return OK;
  }

  #setCluster(metadata: OldMetadata): RespValue {
    if (metadata.epoch <= this.#metadata.epoch) return errorOf('OLD_EPOCH');
    const before = this.#tasks;
    this.#metadata = metadata;
    this.#tasks = metadata.entries
      .filter(({ isLocal, tag }) => isLocal && tag !== null)
      .map((slots) => new OldTask(metadata.cluster, slots, this.#options))
      .map((task) => before.find(({ name }) => name === task.name) ?? task);
    for (const task of before) if (!this.#tasks.includes(task)) task.stop();
    for (const task of this.#tasks) {
      if (before.includes(task) || task.slots.tag !== 'MIGRATING') continue;
      void task.give(() => this.#links.ask(task.source.node, ['PING']));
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

function rolesOf(words: string[]): string[][] {
  const roles = [];
  while (words.length > 0) {
    const [role, cluster, node, count] = words.splice(0, 4);
    const other = role === 'master' ? 'replica' : 'master';
    const peers = Array.from(
      { length: Number(count) },
      () => `${other}:${words.splice(0, 2).join('@')}\n`,
    );
    roles.push([`cluster:${cluster}\n`, `role:${role}\n`, `node_address:${node}\n`, ...peers]);
  }
  return roles;
}

type Nested = string | readonly Nested[];

function replyOf(nested: Nested): RespValue {
  if (typeof nested === 'string') return { type: 'bulk', value: Buffer.from(nested) };
  return { type: 'array', items: nested.map(replyOf) };
}
