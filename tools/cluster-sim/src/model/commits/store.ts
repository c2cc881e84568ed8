// The steps of the commit protocol on a server. It models `ServerStore` and its Lua. A client's command is
// `APPEND key transaction`.

import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import {
  DONE,
  EMPTY,
  LATER,
  type Part,
  type Response,
  splitBulks,
  splitReplies,
} from '@undermoon/proxy-core/internal/commands/atomic/messages';
import type {
  LocalMaster,
  OpenedStore,
  PartRun,
  RecordName,
  ShardStore,
} from '@undermoon/proxy-core/internal/commands/atomic/ports';
import { decodeRedo, type RedoEntry } from '@undermoon/proxy-core/internal/commands/atomic/redo';
import { encodeCommand } from '@undermoon/resp';
import type { World } from '../../world.ts';
import {
  appendWrite,
  type Counter,
  type Entry,
  type TransactionRecord,
  type Write,
} from '../dataset.ts';
import type { NodeModel } from '../node.ts';
import type { CommitHost } from './commit-host.ts';

/** What a step returns, and what it changes. */
type Step<T> = () => readonly [result: T, change?: Entry];

const POLL_MS = 20;
const LOOPBACK_MS = 0.2;
const UNKNOWN: Response = { status: 'unknown' };
const REFUSED: Response = { status: 'refused' };
const REPLY = Buffer.from('+OK\r\n');

export function encodeAppend(key: number, transaction: number): Buffer {
  return encodeCommand(['APPEND', key, transaction]);
}

function decodeCommands(commands: Buffer): { name: string; key: number; transaction: number }[] {
  return splitReplies(commands).map((command) => {
    const [name = '', key, transaction] = splitBulks(command).map(String);
    return { name, key: Number(key), transaction: Number(transaction) };
  });
}

function encodeReplies(commands: Buffer): Buffer {
  return Buffer.concat(splitReplies(commands).map(() => REPLY));
}

export class StoreModel implements ShardStore {
  readonly #master: LocalMaster;
  readonly #node: NodeModel;
  readonly #host: CommitHost;
  readonly #world: World;

  constructor(master: LocalMaster & { readonly node: NodeModel }, host: CommitHost, world: World) {
    this.#master = master;
    this.#node = master.node;
    this.#host = host;
    this.#world = world;
  }

  get #mayEvict(): boolean {
    return this.#world.scenario.mayEvictRecords === true;
  }

  open(): Promise<OpenedStore | null> {
    return this.#run<OpenedStore | null>(null, null, () => {
      const { data, runId, hasReplicated } = this.#node.server;
      const { counter } = data;
      const isRestarted =
        counter !== null && (counter.run === '' || (counter.run !== runId && !hasReplicated));
      const opened = {
        records: this.#listRecords(),
        problem: null,
        restartedAt: isRestarted ? counter : null,
      };
      return counter?.run === runId ? [opened] : [opened, this.#markRun(isRestarted ? '' : runId)];
    });
  }

  measureExpiry(): Promise<Response> {
    return Promise.resolve({ ...DONE, atMs: this.#host.wallMs });
  }

  readImportTurn(): Promise<string> {
    return Promise.resolve('');
  }

  lend({ lent }: Part): Promise<Response> {
    if (lent.length === 0) return Promise.resolve(DONE);
    const copies = encodeCommand(lent.flatMap(([key]) => [0, 0, key]));
    return this.#run(LATER, LATER, () => [{ ...DONE, copies }]);
  }

  read(): Promise<Response> {
    return Promise.reject(new Error('no simulated transaction only reads'));
  }

  prepare(part: Part, body: Buffer, count?: number): Promise<Response> {
    return this.#run(LATER, UNKNOWN, () => {
      if (this.#find(part) !== undefined) return [REFUSED];
      const { response, change } = this.#create(
        part,
        { part: body, backs: new Map(), redo: undefined },
        count,
      );
      return [{ ...response, status: 'prepared' }, change];
    });
  }

  runHome(
    part: Part,
    { body, redo, count }: Parameters<ShardStore['runHome']>[1],
  ): ReturnType<ShardStore['runHome']> {
    return this.#run<Awaited<ReturnType<ShardStore['runHome']>>>(LATER, UNKNOWN, () => {
      if (this.#find(part) !== undefined) return [REFUSED];
      const findLender = (command: Buffer): number | undefined =>
        part.borrowed.find(([key]) => Number(key) === decodeCommands(command)[0]?.key)?.[2];
      const shares = Map.groupBy(splitReplies(body), findLender);
      const backs = new Map(
        part.borrowed.map(([, , slot]) => [slot, Buffer.concat(shares.get(slot) ?? [])]),
      );
      const { response, change } = this.#create(part, { part: null, backs, redo }, count);
      const writes = this.#execute(Buffer.concat(shares.get(undefined) ?? []));
      const replies = { body: encodeReplies(body), copies: encodeCommand([...backs].flat()) };
      return [
        { ...response, ...replies, status: 'committed', backs },
        { ...change, writes },
      ];
    });
  }

  runPart({
    info,
    commands,
    back,
    redo,
    atMs,
    mayLackRecordUntilMs = 0,
  }: PartRun): Promise<Response> {
    return this.#run(LATER, UNKNOWN, () => {
      const { wallMs } = this.#host;
      const found = this.#find(info);
      if (typeof found === 'string' || (found === undefined && wallMs >= mayLackRecordUntilMs))
        return [{ ...REFUSED, atMs: wallMs, mayBeEvicted: this.#mayEvict }];
      if (found?.part === null) return [{ status: 'committed' }];
      const writes = this.#execute(Buffer.concat([commands, back]));
      const changed = found && writes.find(({ key, previous }) => previous !== found.bases[key]);
      if (changed !== undefined)
        this.#fail(`wrote key ${changed.key} while ${info.id} had locked it`);
      const record = {
        info,
        part: null,
        atMs,
        hasSavedKeys: false,
        backs: new Map(),
        bases: [],
        redo,
      };
      const stored = new Map([[formatTransactionKey(info), record]]);
      return [
        { status: 'committed', body: encodeReplies(commands) },
        { writes, stored },
      ];
    });
  }

  saveKeys(): Promise<boolean> {
    return Promise.resolve(false);
  }

  settle(name: RecordName, refuses: boolean, asker = -1): Promise<Response> {
    return this.#run(UNKNOWN, UNKNOWN, () => {
      const found = this.#find(name);
      if (typeof found === 'string') return [{ status: found }];
      if (found?.part === null)
        return [{ status: 'committed', body: found.backs.get(asker) ?? EMPTY, atMs: found.atMs }];
      if (!refuses)
        return [found === undefined ? REFUSED : { status: 'prepared', atMs: found.atMs }];
      const status = found === undefined ? 'refused' : 'aborted';
      return [{ status }, { stored: new Map([[formatTransactionKey(name), status]]) }];
    });
  }

  deleteRecords(names: readonly RecordName[]): Promise<boolean> {
    return this.#run(false, false, () => [true, { deleted: names.map(formatTransactionKey) }]);
  }

  async sync(): Promise<boolean> {
    const { process } = this.#node.server;
    const { life } = process;
    const atMs = await this.#run<number | null>(null, null, () => [process.monotonicMs()]);
    if (atMs === null) return false;
    while (process.life === life) {
      if (this.#node.server.hasSynced(atMs)) return true;
      await new Promise<void>((resolve) => void this.#host.after(5 * POLL_MS, resolve));
    }
    return false;
  }

  listRedo(lineage: string): Promise<readonly RedoEntry[] | null> {
    return this.#run<RedoEntry[] | null>(null, null, () => [
      this.#listRecords().flatMap(({ info, atMs = 0, backs, redo = EMPTY }) =>
        decodeRedo(redo)
          .filter(({ stamp }) => stamp.startsWith(`${lineage}:`))
          .map((entry) => ({ ...entry, input: backs.get(entry.slot) ?? entry.input, info, atMs })),
      ),
    ]);
  }

  finishRepair(): Promise<boolean> {
    return this.#run(false, false, () => [true, this.#markRun(this.#node.server.runId)]);
  }

  /**
   * Waits for the gate, runs a step, and waits for the replicas.
   * @param unsent The result if the step has not run, and `lost` if it may have.
   */
  #run<T>(unsent: T, lost: T, step: Step<T>): Promise<T> {
    const [node, host, world] = [this.#node, this.#host, this.#world];
    const { tenure } = this.#master;
    const { promise, resolve } = Promise.withResolvers<T>();
    let [result, failure] = [lost, unsent];
    let isOver = false;
    const end = (isConfirmed: boolean): void => {
      cancelTimeout();
      isOver = true;
      host.after(0, () => resolve(isConfirmed ? result : failure));
    };
    const cancelTimeout = host.after(world.deadlines.commandWaitMs, () => end(false));
    const execute = (): readonly Write[] => {
      const [outcome, change] = step();
      result = outcome;
      if (change !== undefined) node.commit(change);
      return change?.writes ?? [];
    };
    const send = (): void => {
      if (isOver) return;
      if (tenure !== this.#master.tenure) return end(false);
      if (!this.#master.isOpen || !node.proxy.acceptsWrites(node))
        return void host.after(POLL_MS, send);
      failure = lost;
      node.proxy.send(node, execute, (isConfirmed) => isOver || end(isConfirmed));
    };
    host.after(LOOPBACK_MS, send);
    return promise;
  }

  #find(name: RecordName): TransactionRecord | 'refused' | 'aborted' | undefined {
    return this.#node.server.data.records.get(formatTransactionKey(name));
  }

  #listRecords(): TransactionRecord[] {
    return [...this.#node.server.data.records.values()].filter(
      (record) => typeof record !== 'string',
    );
  }

  #getCounter(): Counter {
    const { data, runId } = this.#node.server;
    return data.counter ?? { lineage: this.#world.random.hex(6), count: 0, run: runId };
  }

  #markRun(run: string): Entry {
    return { counter: { ...this.#getCounter(), run } };
  }

  /** Stores a new record with the next stamp, or with the one that it had before a power loss. */
  #create(
    info: TransactionInfo,
    fields: Pick<TransactionRecord, 'part' | 'backs' | 'redo'>,
    repeated: number | undefined,
  ): { response: Omit<Response, 'status'>; change: Entry } {
    if (repeated !== undefined) this.#world.transactions.repeated++;
    const last = this.#getCounter();
    const counter = { ...last, count: repeated ?? last.count + 1 };
    const atMs = this.#host.wallMs;
    const record = {
      ...fields,
      info,
      atMs,
      hasSavedKeys: false,
      bases: [...this.#node.server.data.values],
    };
    return {
      response: {
        atMs,
        stamp: `${counter.lineage}:${counter.count}`,
        mayBeEvicted: this.#mayEvict,
      },
      change: { stored: new Map([[formatTransactionKey(info), record]]), counter },
    };
  }

  #execute(commands: Buffer): Write[] {
    return decodeCommands(commands).flatMap(({ name, key, transaction }) => {
      if (name === 'APPEND')
        return { ...appendWrite(this.#node.server.data.values, key), transaction };
      this.#fail(`has lost a record, and runs ${name} on key ${key}`);
      return [];
    });
  }

  #fail(message: string): void {
    this.#world.fail('atomicity', `${this.#node.server.address} ${message}`);
  }
}
