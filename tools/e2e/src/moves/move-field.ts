import { randomUUID } from 'node:crypto';
import type { RespValue } from '@undermoon/resp';
import {
  type FaultRelay,
  freePort,
  RawClient,
  type RedisServer,
  type RunningProgram,
  startFaultRelay,
  startProgram,
  startRedis,
  until,
} from '@undermoon/testkit';
import { programFile } from '../programs.ts';

const START_MS_MAX = 30_000;
const MOVE_MS_MAX = 60_000;

/** What a field consists of. */
export interface FieldOptions {
  readonly proxies: number;
  /** `{ 2: 0 }`: the server of proxy 2 is a replica of that of proxy 0. */
  readonly replicaOf?: Readonly<Record<number, number>>;
  /** Slots that are moved as wholes. Proxy 0 has them all at first. */
  readonly parts?: readonly (readonly string[])[];
  /** Paths of server programs, by proxy; default: the usual one. */
  readonly engines?: Readonly<Record<number, string>>;
  /** Without relays, which cost more time than what is measured. */
  readonly isDirect?: boolean;
  /** Clients are never redirected: proxies send their commands on. */
  readonly isForwarding?: boolean;
}

/** A proxy with its Redis server. Everybody reaches both through relays. */
export interface Station {
  program: RunningProgram;
  readonly port: number;
  readonly relay: FaultRelay;
  readonly redis: RedisServer;
  readonly redisRelay: FaultRelay;
  /** Where others find the proxy and the server: their relays, mostly. */
  readonly address: string;
  readonly redisAddress: string;
}

/** A part of the slots on its way. */
export interface PlannedMove {
  readonly part: number;
  readonly from: number;
  readonly to: number;
  readonly epoch: number;
}

const QUARTERS: readonly (readonly string[])[] = [
  ['0-4095'],
  ['4096-8191'],
  ['8192-12287'],
  ['12288-16383'],
];

/** Real proxies and Redis servers, told by hand what a broker would have coordinators say. */
export class MoveField {
  readonly stations: Station[] = [];
  readonly owners: number[];
  moves: PlannedMove[] = [];
  /** Fields of the cluster's configuration. */
  config: readonly string[] = [];
  epoch = 0;
  /** Proxies that cannot be told anything now. */
  readonly absent: Set<number> = new Set();
  replicaOf: Readonly<Record<number, number>>;
  readonly #isDirect: boolean;
  readonly #isForwarding: boolean;
  readonly #parts: readonly (readonly string[])[];

  static async start(options: FieldOptions): Promise<MoveField> {
    const field = new MoveField(options);
    for (let index = 0; index < options.proxies; index++) {
      field.stations.push(await field.#station(options.engines?.[index]));
    }
    await field.tell();
    return field;
  }

  private constructor(options: FieldOptions) {
    const { replicaOf = {}, parts = QUARTERS, isDirect = false, isForwarding = false } = options;
    this.#isDirect = isDirect;
    this.#isForwarding = isForwarding;
    this.replicaOf = replicaOf;
    this.#parts = parts;
    this.owners = parts.map(() => 0);
  }

  station(index: number): Station {
    const found = this.stations[index];
    if (found === undefined) throw new RangeError(`there is no proxy ${index}`);
    return found;
  }

  /** Where clients begin. */
  get addresses(): readonly string[] {
    return this.stations.map(({ address }) => address);
  }

  /** Plans to move a part to this proxy, and tells everybody. */
  async plan(part: number, to: number): Promise<PlannedMove> {
    const move = { part, from: this.owners[part] ?? 0, to, epoch: this.epoch + 1 };
    this.moves.push(move);
    await this.tell();
    return move;
  }

  /** Plans all moves anew, as after a failover: `heir` takes the place of `dead`. */
  renew(dead = -1, heir = -1): void {
    const other = (index: number): number => (index === dead ? heir : index);
    const epoch = this.epoch + 1;
    for (const [part, owner] of this.owners.entries()) this.owners[part] = other(owner);
    this.moves = this.moves.map(({ part, from, to }) => {
      return { part, from: other(from), to: other(to), epoch };
    });
  }

  /** True: the source promised to keep the slots, and the move is no more. */
  async cancel(move: PlannedMove): Promise<boolean> {
    const reply = await this.ask(move.from, 'UMCTL', 'CANCELMGR', ...this.taskWords(move));
    if (textOfReply(reply) !== 'CANCELLED') return false;
    this.moves = this.moves.filter((other) => other !== move);
    return true;
  }

  /** Makes final what proxies report as done. */
  async commit(): Promise<void> {
    for (const move of this.moves) {
      if (!(await this.isFinished(move))) continue;
      this.owners[move.part] = move.to;
      this.moves = this.moves.filter((other) => other !== move);
    }
  }

  async isFinished(move: PlannedMove): Promise<boolean> {
    const task = this.taskWords(move).slice(1).join(' ');
    for (const index of [move.from, move.to].filter((one) => !this.absent.has(one))) {
      const reply = await this.ask(index, 'UMCTL', 'INFOMGR').catch(() => null);
      const lines = reply?.type === 'array' ? reply.items.map(textOfReply) : [];
      if (lines.some((line) => line.endsWith(task.slice('MIGRATING'.length)))) return true;
    }
    return false;
  }

  /** Awaits the end of all moves, and tells everybody of it. */
  async settle(timeoutMs: number = MOVE_MS_MAX): Promise<void> {
    await until(
      'all moves are done',
      async () => {
        await this.commit();
        return this.moves.length === 0;
      },
      { timeoutMs, intervalMs: 10 },
    );
    await this.tell();
  }

  /** How the source of a move describes it. */
  async progress({ from }: PlannedMove): Promise<ReadonlyMap<string, string>> {
    const text = textOfReply(await this.ask(from, 'UMCTL', 'MOVES'));
    const [line = ''] = text.split('\n');
    return new Map(
      line.split(' ').map((word): [string, string] => {
        const [name = '', value = ''] = word.trim().split('=');
        return [name, value];
      }),
    );
  }

  /**
   * Plans to move a part, and stops the copy in its middle: what is sent to the destination's server stays on the way until
   * the relay is told to `thaw`.
   */
  async planAndHold(
    part: number,
    to: number,
  ): Promise<{ readonly move: PlannedMove; readonly relay: FaultRelay }> {
    const { redisRelay: relay } = this.station(to);
    const before = relay.passedBytes.up;
    const planned = this.plan(part, to);
    await until('the copy is under way', () => relay.passedBytes.up > before + 1_000_000, {
      timeoutMs: MOVE_MS_MAX,
      intervalMs: 1,
    });
    relay.freeze(['up']);
    const move = await planned;
    if (await this.isFinished(move)) throw new Error('the copy was faster than its observer');
    return { move, relay };
  }

  /** Tells these proxies, or all, what holds now. */
  async tell(to: readonly number[] = this.stations.map((_, index) => index)): Promise<void> {
    const epoch = `${++this.epoch}`;
    for (const index of to.filter((one) => !this.absent.has(one))) {
      const repl = await this.ask(index, 'UMCTL', 'SETREPL', epoch, 'NOFLAG', ...this.#role(index));
      const words = this.#clusterWords(index);
      const routes = await this.ask(index, 'UMCTL', 'SETCLUSTER', 'v2', epoch, 'NOFLAG', ...words);
      for (const reply of [repl, routes]) {
        if (reply.type !== 'simple') throw new Error(`refused: ${textOfReply(reply)}`);
      }
    }
  }

  async ask(index: number, ...words: string[]): Promise<RespValue> {
    await using client = await RawClient.connect({ port: this.station(index).port });
    return await client.command(...words);
  }

  /** Asks a Redis server itself. */
  async askServer(index: number, ...words: string[]): Promise<RespValue> {
    await using client = await RawClient.connect(this.station(index).redis.address);
    return await client.command(...words);
  }

  /** What a server remembers of moves. */
  async recordOf(index: number): Promise<string> {
    await using client = await RawClient.connect(this.station(index).redis.address);
    await client.command('SELECT', '1');
    return textOfReply(await client.command('GET', 'undermoon:moves'));
  }

  async kill(index: number): Promise<void> {
    const { program } = this.station(index);
    program.kill('SIGKILL');
    await program.ended;
  }

  /** Kills a proxy, if it runs, and starts it again, without metadata. */
  async restart(index: number): Promise<void> {
    const station = this.station(index);
    await this.kill(index);
    station.program = await this.#startProxy(station.port, station.address);
  }

  async stop(): Promise<void> {
    for (const { program, redis, relay, redisRelay } of this.stations) {
      program.kill('SIGKILL');
      await Promise.all([program.ended, redis.stop(), relay.close(), redisRelay.close()]);
    }
  }

  /** How commands name a move: the cluster, the slots, and both ends. */
  taskWords({ part, from, to, epoch }: PlannedMove): string[] {
    const ends = [from, to].flatMap((index) => {
      const { address, redisAddress } = this.station(index);
      return [address, redisAddress];
    });
    const ranges = this.#parts[part] ?? [];
    return ['test', 'MIGRATING', `${ranges.length}`, ...ranges, `${epoch}`, ...ends];
  }

  async #station(engine: string | undefined): Promise<Station> {
    const args = ['--enable-debug-command', 'yes'];
    const redis = await startRedis(engine === undefined ? { args } : { args, engine });
    const redisRelay = await startFaultRelay({ target: redis });
    const port = await freePort();
    const relay = await startFaultRelay({ target: { port } });
    const address = this.#isDirect ? `127.0.0.1:${port}` : relay.address;
    const redisAddress = this.#isDirect ? redis.address : redisRelay.address;
    const program = await this.#startProxy(port, address);
    return { program, port, relay, redis, redisRelay, address, redisAddress };
  }

  async #startProxy(port: number, announced: string): Promise<RunningProgram> {
    const argv = ['--address', `127.0.0.1:${port}`, '--announce-address', announced];
    if (this.#isForwarding) argv.push('--active-redirection');
    const program = startProgram(programFile('undermoon-proxy'), [...argv, '--exit-with-parent']);
    await until(
      'the proxy answers',
      async () => {
        await using client = await RawClient.connect({ port });
        return (await client.command('UMCTL', 'GETEPOCH')).type === 'integer';
      },
      { timeoutMs: START_MS_MAX, intervalMs: 20 },
    );
    return program;
  }

  #role(index: number): string[] {
    const nodeOf = (one: number): string[] => {
      const { address, redisAddress } = this.station(one);
      return [redisAddress, address];
    };
    const [own = ''] = nodeOf(index);
    const master = this.replicaOf[index];
    if (master !== undefined) return ['replica', 'test', own, '1', ...nodeOf(master)];
    const replicas = Object.entries(this.replicaOf)
      .filter(([, of]) => of === index)
      .map(([replica]) => Number(replica));
    return ['master', 'test', own, `${replicas.length}`, ...replicas.flatMap(nodeOf)];
  }

  #clusterWords(index: number): string[] {
    const wordsOf = (proxy: number, address: string): string[] => {
      const stable = this.#parts.flatMap((ranges, part) => {
        const isMoved = this.moves.some((move) => move.part === part);
        if (this.owners[part] !== proxy || isMoved) return [];
        return [address, `${ranges.length}`, ...ranges];
      });
      const ends = this.moves.flatMap((move) => {
        if (move.from !== proxy && move.to !== proxy) return [];
        const [, , ...task] = this.taskWords(move);
        return [address, move.from === proxy ? 'MIGRATING' : 'IMPORTING', ...task];
      });
      return [...stable, ...ends];
    };
    const peers = this.stations.flatMap(({ address }, other) =>
      other === index ? [] : wordsOf(other, address),
    );
    const own = wordsOf(index, this.station(index).redisAddress);
    const config = this.config.length > 0 ? ['CONFIG', ...this.config] : [];
    return ['test', ...own, ...(peers.length > 0 ? ['PEER', ...peers] : []), ...config];
  }
}

/** The text, number or error in a reply. */
export function textOfReply(reply: RespValue): string {
  if (reply.type === 'bulk') return reply.value.toString('latin1');
  return 'value' in reply ? String(reply.value) : '';
}

/** A name for keys that no other schedule uses. */
export function newName(): string {
  return randomUUID().slice(0, 8);
}
