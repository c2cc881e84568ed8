import { getAddressHost } from '@undermoon/cluster-meta';
import * as fc from 'fast-check';
import type { StoreCommand } from '../src/core/state/command.ts';
import { clusterMigrations } from '../src/core/state/query.ts';
import type { StoreState } from '../src/core/state/model.ts';
import { addServersCommand, buildReconcile } from './shard-fixture.ts';
import { buildStatuses, buildSyncRequest, DEMO, listDemoShards, proxyAt } from './store-fixture.ts';

/** Number of proxies that the actions refer to. Each is on its own host. */
export const SHAPE_PROXIES = 6;

/** What happens to the cluster `demo`, which has the layout `shards`. */
export type ShapeAction =
  | StoreCommand
  | { readonly kind: 'kill' | 'revive' | 'fail-over' | 'force' | 'drain-now'; readonly n: number }
  | { readonly kind: 'observe' | 'report-shards' | 'commit' | 'cancel'; readonly n: number };

const proxyNumber = fc.integer({ min: 1, max: SHAPE_PROXIES });

export const anyShape = fc.record({
  shards: fc.integer({ min: 1, max: 5 }),
  replicas: fc.integer({ min: 0, max: 2 }),
});

const WEIGHTS = {
  observe: 30,
  'report-shards': 20,
  commit: 12,
  'fail-over': 10,
  revive: 8,
  kill: 3,
  'drain-now': 2,
  force: 1,
  cancel: 1,
} as const;

export const shapeAction: fc.Arbitrary<ShapeAction> = fc.oneof(
  ...(Object.keys(WEIGHTS) as (keyof typeof WEIGHTS)[]).map((kind) => ({
    weight: WEIGHTS[kind],
    arbitrary: proxyNumber.map((n): ShapeAction => ({ kind, n })),
  })),
  {
    weight: 6,
    arbitrary: anyShape.map((shape): ShapeAction => ({
      kind: 'change-shape',
      name: DEMO,
      ...shape,
    })),
  },
  {
    weight: 2,
    arbitrary: proxyNumber.map((n): ShapeAction => ({
      kind: 'change-shape',
      name: DEMO,
      vacate: [proxyAt(n)],
    })),
  },
  {
    weight: 4,
    arbitrary: proxyNumber.map((n): ShapeAction => ({ kind: 'undrain', address: proxyAt(n) })),
  },
  {
    weight: 2,
    arbitrary: fc
      .tuple(proxyNumber, fc.integer({ min: 1, max: 4 }))
      .map(([n, count]) => addServersCommand(n, count)),
  },
);

/** Resolves an action to the commands that proxies and coordinators would send. It updates `dead`, the hosts that are down. */
export function toShapeCommands(
  action: ShapeAction,
  state: StoreState,
  dead: Set<string>,
): StoreCommand[] {
  if (!('n' in action)) return [action];
  const address = proxyAt(action.n);
  const isUp = (node: typeof address): boolean => !dead.has(getAddressHost(node));
  const observe = ({ node }: { node: typeof address }) => (isUp(node) ? {} : null);
  const statuses = buildStatuses(state, observe);
  const { migrations } = clusterMigrations(state.clusters.get(DEMO)!, 0);
  const tasks = migrations.filter(({ isRunning }) => isRunning).map(({ task }) => task);
  const failover = {
    kind: 'failover',
    address,
    node: null,
    statuses,
    isForced: action.kind === 'force',
  } as const;
  switch (action.kind) {
    case 'kill':
      dead.add(getAddressHost(address));
      return [{ kind: 'report-failure', address, reporterId: 'r1' }, failover];
    case 'revive':
      dead.delete(getAddressHost(address));
      return [addServersCommand(action.n, state.proxies.get(address)!.nodeAddresses.length)];
    case 'fail-over':
    case 'force':
      return isUp(address) ? [] : [failover];
    case 'drain-now':
      return [{ kind: 'drain', address, statuses }];
    case 'observe':
      return [buildReconcile(state, observe)];
    case 'commit':
      return tasks.slice(0, action.n).map((task) => ({ kind: 'commit-migration', task }));
    case 'cancel':
      return [{ kind: 'cancel-migrations', name: DEMO, agreed: tasks.slice(action.n % 2) }];
    default: {
      // A replica needs time to sync, so each report covers only some of the shards.
      const requests = listDemoShards(state)
        .filter(({ id, master }) => isUp(master) && (id + action.n) % 3 !== 0)
        .map((shard) =>
          buildSyncRequest(
            shard,
            'mark-in-sync',
            shard.replicas.map((each) => each.address).filter(isUp),
          ),
        );
      return [{ kind: 'sync-shards', requests }];
    }
  }
}
