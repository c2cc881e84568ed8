// Runs the steps of a change of the prefix rules on the local masters, as the broker requests them.
//
// A proxy writes only to its own servers, and only while its metadata has the change. So a step of an outdated proxy can
// at most read.
import {
  formatPrefixChange,
  getKeyPlacement,
  listMovingPrefixes,
  type NodeAddress,
  type PrefixStep,
  type PrefixStepResult,
  type SettledMaster,
} from '@undermoon/cluster-meta';
import { redactKeys } from '@undermoon/migration/internal';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { getErrorMessage, sleep, withDeadline } from '@undermoon/runtime';
import { hasSlot, KeyPlacement } from '@undermoon/slots';
import type { QueryLoops } from '../../event-loop/loop-request.ts';
import { findLocalRanges } from '../../routing/departures.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import type { MigrationContext } from './migration-context.ts';
import { findReplicasBehind } from './replicas-behind.ts';
import { readServerRun } from '../replication/server-queries.ts';
import { copyKeys, deleteKeys, type KeySelection, MoveError } from './move-keys.ts';

/** How long a request waits for its step. A broker waits for a second. */
const REPLY_MS = 400;
const POLL_MS = 10;
const IMPORT_CLIENT = / name=um-(?:lease|copy)-import-/;
/** A server needs seconds to dump or restore a large value. */
const COMMAND_TIMEOUT_MS = 60_000;

export class PrefixMover {
  readonly #context: MigrationContext;
  readonly #queryLoops: QueryLoops;
  #table: RoutingTable = EMPTY_TABLE;
  /** The last step. It ends when another takes its place. */
  #running: { readonly name: string; readonly result: Promise<PrefixStepResult> } | null = null;
  #stepCount = 0;
  /** The connections to other proxies' servers, which only read. One of them may be frozen. */
  readonly #sources = new Set<RedisControlClient>();

  constructor(context: MigrationContext, queryLoops: QueryLoops) {
    this.#context = context;
    this.#queryLoops = queryLoops;
  }

  onTable(table: RoutingTable): void {
    this.#table = table;
  }

  stop(): void {
    this.#stepCount++;
  }

  /** Starts a step unless it is running or done, and resolves with its state. Never rejects. */
  async handle(step: PrefixStep): Promise<PrefixStepResult> {
    const name = JSON.stringify(step);
    if (this.#running?.name !== name) {
      const number = ++this.#stepCount;
      for (const source of this.#sources) source.destroy();
      // A deletion must not overtake the last writes of a copy.
      const previous = this.#running?.result ?? Promise.resolve();
      this.#running = { name, result: previous.then(() => this.#run(step, number)) };
    }
    const running = this.#running;
    const result = await withDeadline(this.#context.clock, REPLY_MS, running.result, () => null);
    if (result?.state === 'pending' && this.#running === running) this.#running = null;
    return result ?? { state: 'pending', reason: '', settled: [] };
  }

  async #run(step: PrefixStep, number: number): Promise<PrefixStepResult> {
    const checkWanted = (): void => {
      const { config, epoch, localNodes } = this.#table;
      const isKnown =
        formatPrefixChange(config.prefixChange) === step.change && epoch >= step.epoch;
      const isReady = (server: NodeAddress): boolean =>
        isKnown && localNodes.includes(server) && this.#context.isServing(server);
      if (number !== this.#stepCount || !step.masters.every(isReady))
        throw new MoveError('INTERRUPTED', 'its masters do not serve with the new metadata yet');
    };
    const clients: RedisControlClient[] = [];
    const connect = async (server: NodeAddress): Promise<[RedisControlClient, string]> => {
      const client = this.#context.servers.createClient({
        ...this.#context,
        address: server,
        isOwnServer: step.masters.includes(server),
        commandTimeoutMs: COMMAND_TIMEOUT_MS,
        pendingMax: Infinity,
      });
      clients.push(client);
      if (!step.masters.includes(server)) this.#sources.add(client);
      checkWanted();
      await client.connect();
      return [client, await readRunId(client)];
    };
    try {
      checkWanted();
      await this.#drain(step, checkWanted);
      const settled: SettledMaster[] = [];
      for (const server of step.masters) {
        const [client, runId] = await connect(server);
        await this.#runOn({ step, server, client, runId, connect, checkWanted });
        // The reply must come from the process that has run the step.
        await readRunId(client);
        settled.push({ server, runId });
      }
      checkWanted();
      return { state: 'done', reason: '', settled };
    } catch (error) {
      const isFinal = !(error instanceof MoveError) || error.code === 'REJECTED';
      const reason = getErrorMessage(error);
      if (isFinal) this.#context.logger.warn({ reason }, 'cannot move keys to their new slots');
      // Every broker token can read this.
      const shown = redactKeys(reason, 'of a key (named in the log of the proxy)');
      return {
        state: isFinal && step.kind !== 'delete' ? 'failed' : 'pending',
        reason: shown,
        settled: [],
      };
    } finally {
      for (const client of clients) client.destroy();
      this.#sources.clear();
    }
  }

  async #drain({ change }: PrefixStep, checkWanted: () => void): Promise<void> {
    const count = (): Promise<number> =>
      new Promise((resolve) => this.#queryLoops({ kind: 'moving-keys', change }, resolve));
    for (let polls = 1; (await count()) > 0; polls++) {
      // Clients that are still busy are no obstacle, because the next phase disconnects them.
      if (polls * POLL_MS >= REPLY_MS) throw new MoveError('INTERRUPTED', '');
      await sleep(this.#context.clock, POLL_MS);
      checkWanted();
    }
  }

  async #runOn(work: Work): Promise<void> {
    const { step, server, client, runId } = work;
    const trusted = this.#context.getRunId(server);
    if (trusted !== undefined && trusted !== runId)
      throw new MoveError('INTERRUPTED', `${server} has restarted`);
    if (step.kind === 'drain' || step.kind === 'settle') return this.#settle(work);
    if (step.kind === 'delete') await deleteKeys(client, this.#select(work, false));
    else await this.#copy(work);
    await this.#awaitReplicas(work);
    if (!(await this.#context.syncDisk(server)))
      throw new MoveError('INTERRUPTED', `${server} has not synced its AOF`);
  }

  async #settle({ step, server, client }: Work): Promise<void> {
    // Old copies would become real keys in their new slots, and their cleanup would delete the ones that arrive.
    const record = await this.#context.getStore(server).read();
    if (!record.ok) throw new MoveError('INTERRUPTED', `${server}: ${record.message}`);
    if (record.value.length > 0)
      throw new MoveError('REJECTED', `${server} is still cleaning up after a slot migration`);
    // An import writes to the servers directly. It reads the rules again once it has a connection to each.
    const clients = await client.request(['CLIENT', 'LIST', 'TYPE', 'normal']);
    if (!clients.ok) throw new MoveError('INTERRUPTED', `${server}: ${clients.message}`);
    if (IMPORT_CLIENT.test(getReplyText(clients.value) ?? ''))
      throw new MoveError('REJECTED', `an import or a restore is writing to ${server}`);
    if (step.kind === 'settle' && !(await this.#context.settle(server)))
      throw new MoveError('INTERRUPTED', `${server} has commands or transactions in progress`);
  }

  async #copy(work: Work): Promise<void> {
    const before = getKeyPlacement(this.#table.config);
    const own = this.#select(work, true);
    for (const { server, runId, slots } of own.prefixes.length === 0 ? [] : work.step.sources) {
      if (server === work.server) continue;
      const [source, current] = await work.connect(server);
      if (current !== runId) throw new MoveError('INTERRUPTED', `${server} has restarted`);
      const isSelected = (key: Uint8Array): boolean =>
        own.isSelected(key) && hasSlot(slots, before.getKeySlot(key));
      await copyKeys(source, work.client, { ...own, isSelected });
    }
  }

  /** Selects the moving keys that a master has after the change, or those that it has not. */
  #select({ server, checkWanted }: Work, isOwn: boolean): KeySelection {
    const { keyPrefixes = [], prefixChange } = this.#table.config;
    const rules = prefixChange?.phase === 'undoing' ? keyPrefixes : (prefixChange?.prefixes ?? []);
    const after = new KeyPlacement(rules);
    const moving = new KeyPlacement(listMovingPrefixes(this.#table.config));
    const slots = findLocalRanges(this.#table, [server]);
    const belongs = (key: Uint8Array | string): boolean => hasSlot(slots, after.getKeySlot(key));
    return {
      // All keys of a rule are on one shard, so that needs no scan.
      prefixes: moving.prefixes.filter((each) => !rules.includes(each) || belongs(each) === isOwn),
      isSelected: (key) => moving.findPrefix(key, 0, key.length) !== null && belongs(key) === isOwn,
      checkWanted,
    };
  }

  /** The keys are older than what a failover may lose, whatever the durability is. */
  async #awaitReplicas({ server, client, checkWanted }: Work): Promise<void> {
    const store = this.#context.getStore(server);
    for (let offset: number | undefined; ; await sleep(this.#context.clock, POLL_MS)) {
      checkWanted();
      const role = await store.role();
      if (role.kind !== 'master') throw new MoveError('INTERRUPTED', `${server} is not a master`);
      const needed = this.#context.listNeededReplicas(server);
      const isFirst = offset === undefined;
      offset ??= role.offset;
      if (findReplicasBehind(needed, role.replicas, offset, needed).length === 0) return;
      // Replicas otherwise report their offsets once per second.
      if (isFirst) await client.request(['WAIT', `${needed.length}`, '100']);
    }
  }
}

/** A step on one master. */
interface Work {
  readonly step: PrefixStep;
  readonly server: NodeAddress;
  readonly client: RedisControlClient;
  readonly runId: string;
  readonly connect: (server: NodeAddress) => Promise<[RedisControlClient, string]>;
  readonly checkWanted: () => void;
}

async function readRunId(client: RedisControlClient): Promise<string> {
  const run = await readServerRun(client);
  if (run === 'busy') throw new MoveError('INTERRUPTED', `${client.address} does not reply`);
  if (run === null) throw new MoveError('REJECTED', `${client.address} has no run ID`);
  return run.id;
}
