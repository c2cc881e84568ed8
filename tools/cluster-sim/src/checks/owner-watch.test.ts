import { describe, expect, it } from 'vitest';
import { EPOCH_ZERO, nextEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import { EventQueue, Machine, Network, SeededRandom } from '../engine/index.ts';
import { ProxyModel } from '../model/proxy.ts';
import { RedisServer } from '../model/redis-server.ts';
import { Ledger } from './ledger.ts';
import { OwnerWatch } from './owner-watch.ts';
import type { Rule } from './rule.ts';

const KEY = 0;
const OLD = nextEpoch(EPOCH_ZERO);
const NEW = nextEpoch(OLD);
const MINUTE_MS = 60_000;

describe('OwnerWatch', () => {
  it('detects two servers accepting writes for the same key', () => {
    const { watch, owners, broken, pass } = createWatch();
    watch.check({ key: KEY, epoch: OLD, ...owners[0] });
    watch.check({ key: KEY, epoch: NEW, ...owners[1] });
    watch.check({ key: KEY, epoch: OLD, ...owners[0] });
    expect(broken).toEqual([]);
    pass(5000);
    watch.check({ key: KEY, epoch: OLD, ...owners[0] });
    expect(broken).toEqual(['one-owner']);
  });

  it('detects an owner that lacks writes which another server has', () => {
    const { watch, owners, ledger, broken, pass } = createWatch();
    for (const value of [1, 2]) {
      owners[0].server.write(KEY, value);
      ledger.acknowledge(KEY, value, value * MINUTE_MS);
    }
    pass(MINUTE_MS);
    watch.check({ key: KEY, epoch: NEW, ...owners[1] });
    expect(broken).toEqual(['fuller-copy']);
    expect(watch.lostCount).toBe(2);
  });

  it('treats a loss as unavoidable if no server has the data', () => {
    const { watch, owners, ledger, broken } = createWatch();
    for (const value of [1, 2]) ledger.acknowledge(KEY, value, value * MINUTE_MS);
    watch.check({ key: KEY, epoch: NEW, ...owners[1] });
    expect(broken).toEqual([]);
    expect(watch.lostCount).toBe(2);
  });
});

function createWatch() {
  const queue = new EventQueue();
  const ledger = new Ledger(1);
  const broken: Rule[] = [];
  const servers: RedisServer[] = [];
  const ignore = (): void => undefined;
  const random = new SeededRandom(1);
  const world = {
    network: new Network(queue, random),
    random,
    serverAt: () => undefined,
    keyCount: 1,
    persistence: 'none',
    fullSyncMs: 1,
    trace: ignore,
    onReplace: ignore,
  } as const;
  const createOwner = (host: string) => {
    const machine = new Machine(host, queue);
    const server = new RedisServer(parseAddress(`${host}:6001`), machine, world);
    servers.push(server);
    server.start();
    const { network } = world;
    const shared = {
      network,
      slots: [0],
      proxyAt: () => undefined,
      trace: ignore,
      onWrite: ignore,
    };
    return {
      server,
      proxy: new ProxyModel(parseAddress(`${host}:5299`), machine, [server], shared),
    };
  };
  const owners = [createOwner('10.0.0.1'), createOwner('10.0.0.2')] as const;
  const watch = new OwnerWatch({
    ledger,
    servers: () => servers,
    now: () => queue.now,
    newestEpoch: () => Infinity,
    trace: ignore,
    fail: (rule) => broken.push(rule),
  });
  return { watch, owners, ledger, broken, pass: (ms: number) => queue.skip(ms) };
}

function parseAddress(text: string) {
  const address = parseNodeAddress(text);
  if (address === null) throw new Error(`${text} is no address`);
  return address;
}
