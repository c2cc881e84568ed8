import assert from 'node:assert/strict';
import type { StoredCluster } from '@undermoon/broker-api';
import type { MigrationTask } from '@undermoon/cluster-meta';
import { countSlots, type SlotRange } from '@undermoon/slots';
import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  CheckedStore,
  clusterName,
  DEMO,
  EXPANDING_DUMP,
  forceFailover,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import { NODE_NUMBER_MAX } from '../state/chunks.ts';
import { emptyStore } from '../state/model.ts';
import { clusterView } from '../state/query.ts';
import { parseDump } from '../state/restore.ts';

const addNodes = (nodeNumber: number, name = DEMO) =>
  ({ kind: 'add-nodes', name, nodeNumber }) as const;
const scale = (nodeNumber: number, name = DEMO) => ({ kind: 'scale', name, nodeNumber }) as const;
const shrink = (nodeNumber: number) => ({ kind: 'shrink', name: DEMO, nodeNumber }) as const;
const EXPAND = { kind: 'expand', name: DEMO } as const;
const DELETE_FREE = { kind: 'delete-free-nodes', name: DEMO } as const;
const REBALANCE = { kind: 'rebalance', name: DEMO } as const;

function demo(store: CheckedStore): StoredCluster {
  const cluster = store.state.clusters.get(DEMO);
  assert(cluster !== undefined);
  return cluster;
}

function slotCounts(store: CheckedStore): number[] {
  return store.cluster.shards.map(({ slots }) => countSlots(slots));
}

function listTasks(store: CheckedStore): MigrationTask[] {
  return clusterView(store.state, demo(store), 0).nodes.flatMap((node) =>
    node.slots
      .filter((slots) => slots.tag.kind === 'migrating')
      .map((slots) => ({ clusterName: DEMO, slots })),
  );
}

function commitAll(store: CheckedStore): void {
  for (const task of listTasks(store)) store.must({ kind: 'commit-migration', task });
}

describe('add-nodes', () => {
  test('adds chunks without slots at the end', () => {
    const store = storeWithCluster(6, 4);
    const [before] = store.epochs;
    store.must(addNodes(8));
    expect(store.epochs).toEqual([before + 1, before + 1]);
    expect(slotCounts(store)).toEqual([8192, 8192, 0, 0, 0, 0]);
    expect(store.state.proxies.get(proxyAt(6))?.cluster).toBe(DEMO);
  });

  test.each([0, 2, 5, -4, 4.5, NODE_NUMBER_MAX, Number.MAX_SAFE_INTEGER])(
    'rejects %d nodes',
    (nodes) => {
      expect(storeWithCluster(6, 4).code(addNodes(nodes))).toBe('INVALID_NODE_NUMBER');
    },
  );

  test('fails without changes if there are too few proxies', () => {
    const store = storeWithCluster(4, 4);
    const { state } = store;
    expect(store.code(addNodes(8))).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.code(addNodes(4, clusterName('x')))).toBe('CLUSTER_NOT_FOUND');
    expect(store.state).toBe(state);
  });

  test('continues with the next index in ordered mode', () => {
    const store = new CheckedStore(emptyStore(true));
    for (let n = 1; n <= 8; n++) store.must(addProxyCommand(n, 'h', n - 1));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    store.must(addNodes(4));
    expect(store.chunk(1).proxyAddresses).toEqual([proxyAt(3), proxyAt(4)]);
    store.report(5);
    expect(store.code(addNodes(4))).toBe('PROXY_RESOURCE_OUT_OF_ORDER');
  });
});

describe('add-nodes-up-to', () => {
  test('adds the missing nodes and fails if none are missing', () => {
    const store = storeWithCluster(6, 4);
    const upTo = (nodeNumber: number) =>
      ({ kind: 'add-nodes-up-to', name: DEMO, nodeNumber }) as const;
    store.must(upTo(12));
    expect(demo(store).shards.length).toBe(6);
    expect(store.code(upTo(12))).toBe('NODE_NUM_ALREADY_ENOUGH');
    expect(store.code(upTo(0))).toBe('NODE_NUM_ALREADY_ENOUGH');
    expect(store.code(upTo(13))).toBe('INVALID_NODE_NUMBER');
    expect(store.code({ ...upTo(4), name: clusterName('x') })).toBe('CLUSTER_NOT_FOUND');
  });
});

describe('delete-free-nodes', () => {
  test('frees the proxies of all chunks without slots', () => {
    const store = storeWithCluster(6, 4);
    store.must(addNodes(8));
    const [before] = store.epochs;
    store.must(DELETE_FREE);
    expect(store.epochs).toEqual([before + 1, before + 1]);
    expect(demo(store).shards.length).toBe(2);
    expect(store.state.proxies.get(proxyAt(6))?.cluster).toBeNull();
    const { state } = store;
    expect(store.code(DELETE_FREE)).toBe('FREE_NODE_NOT_FOUND');
    expect(store.state).toBe(state);
  });
});

describe('expand', () => {
  test('plans migrations that can be committed one by one', () => {
    const store = storeWithCluster(6, 4);
    store.must(addNodes(8));
    store.must(EXPAND);
    const tasks = listTasks(store);
    expect(tasks.length).toBe(5);
    const { epoch } = demo(store);
    expect(
      tasks.map(({ slots }) => (slots.tag.kind === 'none' ? null : slots.tag.meta.epoch)),
    ).toEqual(tasks.map(() => epoch));
    for (const command of [EXPAND, REBALANCE, DELETE_FREE, addNodes(4), scale(4)]) {
      expect(store.code(command)).toBe('MIGRATION_RUNNING');
    }
    commitAll(store);
    expect(slotCounts(store)).toEqual([2731, 2731, 2731, 2731, 2730, 2730]);
    expect(store.code(EXPAND)).toBe('SLOTS_ALREADY_EVEN');
  });

  test('assigns slots to a chunk half that a cancelled plan left empty', () => {
    const store = storeWithCluster(4, 4);
    store.must(addNodes(4));
    store.must(EXPAND);
    const [first] = listTasks(store);
    assert(first !== undefined);
    store.must({ kind: 'commit-migration', task: first });
    store.must({ kind: 'cancel-migrations', name: DEMO, agreed: listTasks(store) });
    expect(slotCounts(store)).toEqual([4096, 8192, 4096, 0]);
    store.must(EXPAND);
    commitAll(store);
    expect(slotCounts(store)).toEqual([4096, 4096, 4096, 4096]);
  });

  test('produces the example dump', () => {
    const store = new CheckedStore();
    for (let n = 1; n <= 4; n++) store.must(addProxyCommand(n));
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    store.must(addNodes(4));
    store.must(EXPAND);
    const parsed = parseDump(EXPANDING_DUMP);
    assert(parsed.ok);
    const expected = parsed.value.clusters.get(DEMO);
    expect(store.epochs).toEqual([7, 7]);
    expect(demo(store).shards.map(({ slots }) => slots)).toEqual(
      expected?.shards.map(({ slots }) => slots),
    );
    expect(demo(store).migrations).toEqual(expected?.migrations);
  });

  test('does not bump the epoch when rejected', () => {
    const store = storeWithCluster(2, 4);
    const { state } = store;
    expect(store.code(EXPAND)).toBe('SLOTS_ALREADY_EVEN');
    expect(store.code(shrink(4))).toBe('INVALID_NODE_NUMBER');
    expect(store.state).toBe(state);
  });
});

describe('shrink', () => {
  test('empties the last chunks', () => {
    const store = storeWithCluster(6, 12);
    store.must(shrink(4));
    commitAll(store);
    expect(slotCounts(store)).toEqual([8192, 8192, 0, 0, 0, 0]);
    store.must(DELETE_FREE);
    expect(demo(store).shards.length).toBe(2);
  });

  test.each([0, 2, 12, 16, 4.5])('rejects %d nodes', (nodes) => {
    expect(storeWithCluster(6, 12).code(shrink(nodes))).toBe('INVALID_NODE_NUMBER');
  });

  test('is rejected while any chunk has no slots, migrating or not', () => {
    const store = storeWithCluster(6, 8);
    store.must(addNodes(4));
    expect(store.code(shrink(4))).toBe('FREE_NODE_FOUND');
    store.must(EXPAND);
    expect(store.code(shrink(4))).toBe('MIGRATION_RUNNING');
  });

  test('keeps one owner per slot when going from 92 chunks to 91', () => {
    const store = storeWithCluster(184, 368);
    store.must(shrink(364));
    commitAll(store);
    const counts = slotCounts(store).slice(0, 182);
    expect(Math.max(...counts) - Math.min(...counts)).toBe(1);
    expect(slotCounts(store).slice(182)).toEqual([0, 0]);
  });
});

describe('move-slots', () => {
  function moveSlots(store: CheckedStore, ...list: [from: number, to: number, SlotRange][]) {
    const masters = demo(store).shards.map(({ master }) => master);
    const moves = list.map(([from, to, range]) => ({
      from: masters[from]!,
      to: masters[to]!,
      ranges: [range],
    }));
    return { kind: 'move-slots', name: DEMO, moves } as const;
  }

  test('rejects foreign slots, overlaps, repeated pairs, cycles and emptying a master', () => {
    const store = storeWithCluster(4, 8);
    for (const command of [
      moveSlots(store, [0, 1, [4000, 4096]]),
      moveSlots(store, [0, 1, [0, 9]], [0, 2, [9, 19]]),
      moveSlots(store, [0, 1, [0, 9]], [0, 1, [20, 29]]),
      moveSlots(store, [0, 0, [0, 9]]),
      moveSlots(store, [0, 1, [0, 9]], [1, 0, [4096, 4099]]),
      moveSlots(store, [0, 1, [0, 4095]]),
    ]) {
      expect(store.code(command)).toBe('INVALID_MIGRATION_TASK');
    }
  });

  test.each([0, 2])('lets a master export before it imports (host limit %i)', (limit) => {
    const store = new CheckedStore(storeWithCluster(4, 8).state, { hostMigrationLimit: limit });
    store.must(moveSlots(store, [0, 1, [0, 95]], [1, 2, [4096, 5095]]));
    commitAll(store);
    expect(slotCounts(store)).toEqual([4000, 3096, 5096, 4096]);
    commitAll(store);
    expect(slotCounts(store)).toEqual([4000, 3192, 5096, 4096]);
  });

  test('leaves a layout that failover, cancel and scaling can work with', () => {
    const store = storeWithCluster(8, 8);
    const command = moveSlots(store, [0, 1, [1, 4095]], [1, 3, [5000, 5999]]);
    store.must(command);
    store.must({ kind: 'cancel-migrations', name: DEMO, agreed: listTasks(store) });
    expect(slotCounts(store)).toEqual([4096, 4096, 4096, 4096]);
    store.must(command);
    store.must(forceFailover(proxyAt(1)));
    commitAll(store);
    commitAll(store);
    // The Kubernetes operator may repeat this request.
    store.must(scale(8));
    expect(store.code(EXPAND)).toBe('SLOTS_ALREADY_EVEN');
    expect(slotCounts(store)).toEqual([1, 7191, 4096, 5096]);
    store.must(scale(4));
    commitAll(store);
    expect(slotCounts(store)).toEqual([8192, 8192, 0, 0]);
  });
});

describe('rebalance', () => {
  test('evens out the slots after a cancelled plan', () => {
    const store = storeWithCluster(4, 8);
    expect(store.code(REBALANCE)).toBe('SLOTS_ALREADY_EVEN');
    const cluster = demo(store);
    const slots = [[[0, 9999]], [[10_000, 12_287]], [], [[12_288, 16_383]]] as const;
    const uneven = cluster.shards.map((shard, index) => ({ ...shard, slots: slots[index]! }));
    const clusters = new Map([[DEMO, { ...cluster, shards: uneven }]]);
    const start = new CheckedStore({ ...store.state, clusters });
    start.must(REBALANCE);
    expect(listTasks(start).length).toBe(2);
    commitAll(start);
    expect(slotCounts(start)).toEqual([4096, 4096, 4096, 4096]);
  });
});

describe('scale', () => {
  test('out adds nodes and is idempotent', () => {
    const store = storeWithCluster(6, 4);
    store.must(scale(12));
    const { state } = store;
    store.must(scale(12));
    expect(store.state).toBe(state);
    expect(slotCounts(store)).toEqual([8192, 8192, 0, 0, 0, 0]);
  });

  test('in removes nodes without slots, then plans the migrations', () => {
    const store = storeWithCluster(8, 12);
    store.must(addNodes(4));
    store.must(scale(8));
    expect(demo(store).shards.length).toBe(6);
    commitAll(store);
    expect(slotCounts(store)).toEqual([4096, 4096, 4096, 4096, 0, 0]);
    store.must(scale(8));
    expect(demo(store).shards.length).toBe(4);
  });

  test('to a size that needs only some of the newly added nodes', () => {
    const store = storeWithCluster(8, 4);
    store.must(addNodes(12));
    store.must(scale(8));
    expect(demo(store).shards.length).toBe(4);
  });

  test.each([0, 6, 4.5, NODE_NUMBER_MAX + 4])('rejects %d nodes', (nodes) => {
    const store = storeWithCluster(4, 4);
    store.must(addNodes(4));
    const { state } = store;
    expect(store.code(scale(nodes))).toBe('INVALID_NODE_NUMBER');
    expect(store.code(scale(12))).toBe('NO_AVAILABLE_RESOURCE');
    expect(store.code(scale(8, clusterName('x')))).toBe('CLUSTER_NOT_FOUND');
    expect(store.state).toBe(state);
  });
});
