import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import { silentLogger, type LogFields, type Logger } from '@undermoon/runtime';
import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  CONTEXT,
  DEMO,
  proxyAt,
  storeWithCluster,
} from '../../test/store-fixture.ts';
import { emptyStore, type StoreState } from '../core/state/model.ts';
import { parseDump } from '../core/state/restore.ts';
import { memoryStorage, type MetaStorage } from '../persistence/meta-storage.ts';
import { StoreRunner } from './store-runner.ts';

interface Save {
  readonly state: StoreState;
  readonly succeed: () => void;
  readonly fail: (error: Error) => void;
}

/** A storage whose saves are completed manually by the test. */
class ManualStorage implements MetaStorage {
  readonly saves: Save[] = [];
  #arrived: (() => void) | null = null;

  load = (): Promise<null> => Promise.resolve(null);
  close = (): Promise<void> => Promise.resolve();

  save(state: StoreState): Promise<void> {
    return new Promise((succeed, fail) => {
      this.saves.push({ state, succeed, fail });
      this.#arrived?.();
    });
  }

  async nextSave(): Promise<Save> {
    if (this.saves.length === 0) await new Promise<void>((resolve) => (this.#arrived = resolve));
    const save = this.saves.shift();
    assert(save !== undefined);
    return save;
  }
}

function createRunner(
  storage: MetaStorage,
  options: { queueLengthMax?: number; logger?: Logger } = {},
): StoreRunner {
  return new StoreRunner({
    initial: emptyStore(false),
    storage,
    logger: silentLogger,
    queueLengthMax: 100,
    context: () => CONTEXT,
    now: () => 1000,
    ...options,
  });
}

describe('StoreRunner', () => {
  test('rejects only the mutations of a batch whose result could not be loaded', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const first = addProxyCommand(1);
    assert(first.kind === 'add-proxy');
    const results = Promise.allSettled([
      runner.run({ ...first, weight: 0 }),
      runner.run(first),
      runner.run(addProxyCommand(2)),
      runner.run({
        kind: 'restore',
        store: { ...storeWithCluster(2, 4).state, clusters: new Map() },
      }),
    ]);
    const save = await storage.nextSave();
    save.succeed();
    expect(parseDump(metaStoreToJson(save.state)).ok).toBe(true);
    expect((await results).map((each) => ('reason' in each ? String(each.reason) : 'ok'))).toEqual([
      expect.stringContaining('weight'),
      'ok',
      'ok',
      expect.stringContaining('not a member of its cluster'),
    ]);
  });

  test('drops an invalid event when saving and when loading, and keeps the others', async () => {
    const runner = createRunner(memoryStorage());
    const events = [{ shards: [-1] }, { startedAt: 9e15 }, { startedAt: 7.5, durationMs: -1 }].map(
      (fields, i) => {
        const problem = { code: 'A', subject: `${i}`, startedAt: 1, durationMs: 1, ...fields };
        return { kind: 'outage', severity: 'info', message: '', cluster: null, problem } as const;
      },
    );
    const { state } = await runner.run({ kind: 'record-problems', events });
    expect(state.timeline).toMatchObject([{ problem: { subject: '2', durationMs: 0 } }]);
    const timeline = state.timeline?.flatMap((event) => [{ ...event, time: -1 }, event]);
    expect(parseDump(metaStoreToJson({ ...state, timeline }))).toMatchObject({
      value: { timeline: state.timeline },
    });
  });

  test('resolves only after the save, with the change visible', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    let isAnswered = false;
    const answer = runner.run(addProxyCommand(1)).then((step) => {
      isAnswered = true;
      expect(runner.state).toBe(step.state);
      return step;
    });
    const save = await storage.nextSave();
    expect(isAnswered).toBe(false);
    expect(runner.state.globalEpoch).toBe(0);
    save.succeed();
    expect((await answer).outcome).toEqual({ ok: true, value: null });
    expect(runner.state.proxies.has(proxyAt(1))).toBe(true);
  });

  test('batches the mutations that arrive during a save', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const first = runner.run(addProxyCommand(1));
    const save = await storage.nextSave();
    const others = [2, 3, 4].map((n) => runner.run(addProxyCommand(n)));
    save.succeed();
    await first;
    const second = await storage.nextSave();
    expect(second.state.globalEpoch).toBe(4);
    expect([...second.state.proxies.keys()]).toEqual([1, 2, 3, 4].map((n) => proxyAt(n)));
    second.succeed();
    await Promise.all(others);
    expect(storage.saves.length).toBe(0);
  });

  test('keeps the state after a failed save and retries with the next mutation', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const before = runner.state;
    const lost = [runner.run(addProxyCommand(1)), runner.run(addProxyCommand(1))];
    const settled = Promise.allSettled(lost);
    (await storage.nextSave()).fail(new Error('disk full'));
    // The second was rejected because of the first, which was never saved, so it fails with the same error.
    for (const result of await settled) {
      assert(result.status === 'rejected');
      expect(result.reason).toMatchObject({ code: 'PERSISTENCE_IO_ERROR' });
    }
    expect(runner.state).toBe(before);
    expect(runner.saveFailure?.code).toBe('PERSISTENCE_IO_ERROR');
    const again = runner.run(addProxyCommand(1));
    (await storage.nextSave()).succeed();
    expect((await again).outcome.ok).toBe(true);
    expect(runner.state.globalEpoch).toBe(1);
    expect(runner.saveFailure).toBeNull();
  });

  test('skips the save if nothing changed', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const step = await runner.run({ kind: 'delete-cluster', name: DEMO });
    expect(step.outcome).toMatchObject({ ok: false, code: 'CLUSTER_NOT_FOUND' });
    expect(storage.saves.length).toBe(0);
  });

  test('saves a rejected mutation that changed the state before responding', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const setUp = [
      runner.run(addProxyCommand(1)),
      runner.run({ kind: 'report-failure', address: proxyAt(1), reporterId: 'r' }),
    ];
    (await storage.nextSave()).succeed();
    await Promise.all(setUp);
    const answer = runner.run(addProxyCommand(1));
    (await storage.nextSave()).succeed();
    expect((await answer).outcome).toMatchObject({ ok: false, code: 'ALREADY_EXISTED' });
    expect(runner.state.failures.size).toBe(0);
  });

  test('rejects mutations when the queue is full', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage, { queueLengthMax: 2 });
    const first = runner.run(addProxyCommand(1));
    const save = await storage.nextSave();
    const waiting = [runner.run(addProxyCommand(2)), runner.run(addProxyCommand(3))];
    await expect(runner.run(addProxyCommand(4))).rejects.toMatchObject({ code: 'OVERLOADED' });
    save.succeed();
    (await storage.nextSave()).succeed();
    await Promise.all([first, ...waiting]);
    expect(runner.state.proxies.size).toBe(3);
  });

  test('finishes queued mutations on drain and rejects new ones', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const answer = runner.run(addProxyCommand(1));
    const drained = runner.drain();
    await expect(runner.run(addProxyCommand(2))).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
    (await storage.nextSave()).succeed();
    await drained;
    expect((await answer).outcome.ok).toBe(true);
  });

  test('rejects queued mutations on abort and finishes the save in progress', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const first = runner.run(addProxyCommand(1));
    const save = await storage.nextSave();
    const waiting = runner.run(addProxyCommand(2));
    const settled = Promise.allSettled([waiting]);
    const aborted = runner.abort(new Error('test'));
    save.succeed();
    await aborted;
    expect(await settled).toMatchObject([{ reason: { code: 'SHUTTING_DOWN' } }]);
    expect((await first).outcome.ok).toBe(true);
    expect(runner.state.proxies.size).toBe(1);
  });

  test('isolates a mutation that throws', async () => {
    const storage = new ManualStorage();
    const runner = createRunner(storage);
    const broken = Promise.allSettled([runner.run({ kind: 'none' } as never)]);
    const sound = runner.run(addProxyCommand(2));
    const save = await storage.nextSave();
    expect(save.state).toMatchObject({
      globalEpoch: 1,
      timeline: [{ kind: 'proxy-added', proxy: proxyAt(2) }],
    });
    save.succeed();
    expect(await broken).toMatchObject([{ reason: { code: 'INTERNAL' } }]);
    expect((await sound).state.proxies.size).toBe(1);
  });

  test('logs events only after they are saved', async () => {
    const lines: LogFields[] = [];
    const logger: Logger = { ...silentLogger, info: (fields) => lines.push(fields) };
    const storage = new ManualStorage();
    const runner = createRunner(storage, { logger });
    const answer = runner.run(addProxyCommand(1));
    const save = await storage.nextSave();
    expect(lines).toEqual([]);
    save.succeed();
    await answer;
    expect(lines).toEqual([{ event: 'proxy-added', address: proxyAt(1) }]);
  });
});
