import { once } from 'node:events';
import { connect } from 'node:net';
import type { Logger } from '@undermoon/runtime';
import { afterEach, describe, expect, test } from 'vitest';
import { createBrokerClient } from '@undermoon/broker-api/client';
import type { Coordinator, CoordinatorNotice, CoordinatorOptions } from '../src/index.ts';
import { createCoordinator } from '../src/index.ts';
import { ContractBroker } from './contract-broker.ts';
import { address, epoch, stable, tagged } from './fixtures.ts';
import { PeerProxy } from './peer-proxy.ts';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

/** Records notices in order and lets tests wait for one. */
class Notices {
  readonly all: CoordinatorNotice[] = [];
  #waiting: (() => void)[] = [];

  readonly take = (notice: CoordinatorNotice): void => {
    this.all.push(notice);
    for (const resolve of this.#waiting.splice(0)) resolve();
  };

  of(kind: CoordinatorNotice['kind']): CoordinatorNotice[] {
    return this.all.filter((notice) => notice.kind === kind);
  }

  async until(condition: (all: readonly CoordinatorNotice[]) => boolean): Promise<void> {
    while (!condition(this.all)) {
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
      });
    }
  }
}

interface Fleet {
  readonly broker: ContractBroker;
  readonly peers: readonly PeerProxy[];
}

/** Two members and a spare, on real sockets. */
async function fleet(): Promise<Fleet> {
  const broker = await new ContractBroker().listen();
  cleanups.push(() => broker.close());
  const peers: PeerProxy[] = [];
  for (let index = 0; index < 4; index++) {
    const peer = await new PeerProxy().listen();
    cleanups.push(() => peer.close());
    peers.push(peer);
    broker.model.register(peer.address);
  }
  const proxies = [peers[0]!.address, peers[1]!.address] as const;
  const parts = [[stable(0, 8191)], [stable(8192, 16_383)]] as const;
  broker.model.createCluster('demo', [{ proxies, position: 'normal', parts }]);
  return { broker, peers };
}

async function coordinator(
  broker: ContractBroker,
  options: CoordinatorOptions = {},
): Promise<{ readonly subject: Coordinator; readonly notices: Notices }> {
  const notices = new Notices();
  const subject = createCoordinator({
    metricsAddress: '127.0.0.1:0',
    brokers: [broker.address],
    tickMs: 200,
    ...options,
  }).on('notice', notices.take);
  cleanups.push(() => subject.close({ drainTimeoutMs: 0 }));
  await subject.listen();
  return { subject, notices };
}

function isCurrent({ broker, peers }: Fleet): boolean {
  return peers.every(
    (peer) =>
      peer.clusterEpoch === broker.model.document(peer.address)?.epoch &&
      peer.replEpoch === peer.clusterEpoch,
  );
}

describe('on real sockets', () => {
  test('pushes metadata to all proxies, fails over a dead member and updates its replacement', async () => {
    const parts = await fleet();
    const { broker, peers } = parts;
    const { subject, notices } = await coordinator(broker);
    await notices.until(() => isCurrent(parts));
    expect(subject.status()).toMatchObject({ proxies: 4, brokerReach: 'reachable' });

    const dead = peers[0]!;
    const deadAddress = dead.address;
    await dead.close();
    await notices.until((all) => all.some(({ kind }) => kind === 'failover-done'));
    expect(decodeURIComponent(broker.requests.join())).toContain(`/${subject.reporterId}`);
    const metrics = await (await fetch(`http://${subject.metricsAddress}/metrics`)).text();
    for (const series of [
      'probes_total{outcome="ok"}',
      'probes_total{outcome="failed"}',
      'pushes_total{outcome="ok"}',
      'push_duration_seconds_count',
      'events_total{event="failover-done"}',
    ]) {
      expect(metrics).toContain(`undermoon_coordinator_${series} `);
      expect(metrics).not.toContain(`undermoon_coordinator_${series} 0\n`);
    }
    const spare = peers.find(
      (peer) => peer !== dead && broker.model.clusterOfProxy(peer.address) && peer !== peers[1],
    )!;
    await spare.until(() => spare.received('UMCTL', 'SETCLUSTER').some((w) => w.includes('demo')));
    expect(broker.model.clusterOfProxy(deadAddress)).toBeNull();
    expect(broker.model.failed.has(deadAddress)).toBe(true);
    // Proxies and brokers of undermoon 0.6.2 get neither a boot ID nor a lease.
    expect(spare.received('UMCTL', 'SETREPL').at(-1)?.[3]).toBe('NOFLAG');
  });

  test('pushes a watched change immediately, without polling', async () => {
    const parts = await fleet();
    const { broker, peers } = parts;
    broker.offersWatch = true;
    // The second poll would come too late for the test.
    const { subject, notices } = await coordinator(broker, { tickMs: 20_000 });
    await broker.untilWatched();
    await notices.until(() => isCurrent(parts));
    for (let round = 0; round < 3; round++) {
      broker.model.touch('demo');
      broker.announce({ clusters: ['demo'] });
      const members = [peers[0]!, peers[1]!];
      await notices.until(() =>
        members.every(
          (peer) =>
            peer.clusterEpoch === broker.model.epoch && peer.replEpoch === broker.model.epoch,
        ),
      );
      await broker.untilWatched();
    }
    expect(notices.of('broker-watched')).toHaveLength(1);

    // A restarted broker does not recognize the cursor, which triggers a full read.
    broker.model.touch('demo');
    broker.stream = 'second';
    broker.announce({});
    await notices.until(() => isCurrent(parts));
    // The pending watch must not delay shutdown.
    await broker.untilWatched();
    await subject.close({ drainTimeoutMs: 60_000 });
  });

  test('two coordinators, one with compression, do not interfere', async () => {
    const parts = await fleet();
    const left = await coordinator(parts.broker, { reporterId: 'left' });
    const right = await coordinator(parts.broker, { reporterId: 'right', enableCompression: true });
    // Either coordinator may send the last push.
    await expect.poll(() => isCurrent(parts)).toBe(true);
    await parts.peers[1]!.close();
    await Promise.race([
      left.notices.until((all) => all.some(({ kind }) => kind === 'failover-done')),
      right.notices.until((all) => all.some(({ kind }) => kind === 'failover-done')),
    ]);
    const survivor = parts.peers[0]!;
    await survivor.until(
      () => survivor.clusterEpoch === parts.broker.model.document(survivor.address)?.epoch,
    );
    for (const peer of parts.peers) {
      const epochs = peer.received('UMCTL', 'SETCLUSTER').map((args) => Number(args[3]));
      // Each coordinator sends increasing epochs, so an epoch appears at most twice.
      for (const value of epochs) {
        expect(epochs.filter((other) => other === value).length).toBeLessThanOrEqual(2);
      }
    }
  });

  test('commits a finished migration once, and updates the destination before the source', async () => {
    const parts = await fleet();
    const [source, destination] = parts.peers as [PeerProxy, PeerProxy];
    const [from, to] = ['127.0.0.1:7001', '127.0.0.1:7002'];
    const ends = `${source.address} ${from} ${destination.address} ${to}`;
    const plan = {
      epoch: epoch(5),
      srcProxyAddress: source.address,
      srcNodeAddress: address(from),
      dstProxyAddress: destination.address,
      dstNodeAddress: address(to),
    };
    parts.broker.model.setParts('demo', [
      [tagged('migrating', [0, 99], plan), stable(100, 8191)],
      [tagged('importing', [0, 99], plan), stable(8192, 16_383)],
    ]);
    const { notices } = await coordinator(parts.broker);
    await notices.until(() => isCurrent(parts));
    const order: string[] = [];
    for (const peer of [source, destination]) {
      const plain = peer.handler;
      peer.handler = (args, self) => {
        if (args[1] === 'SETREPL') order.push(self.address);
        return plain(args, self);
      };
    }
    parts.broker.fault = (method, path) => {
      if (method === 'PUT' && path === '/clusters/migrations') {
        parts.broker.model.setParts('demo', [
          [stable(100, 8191)],
          [stable(0, 99), stable(8192, 16_383)],
        ]);
      }
      return null;
    };
    source.finished = [`demo MIGRATING 1 0-99 5 ${ends}`];
    destination.finished = [`demo IMPORTING 1 0-99 5 ${ends}`];
    await notices.until((all) => all.some(({ kind }) => kind === 'migration-committed'));
    source.finished = [];
    destination.finished = [];
    await notices.until(() => isCurrent(parts));
    expect(order).toEqual([destination.address, source.address]);
    expect(parts.broker.commits).toHaveLength(1);
  });

  test.each(['error', 'not-json', 'hang', 'cut'] as const)(
    'survives a broker that fails every request (%s)',
    async (fault) => {
      const parts = await fleet();
      const { subject, notices } = await coordinator(parts.broker, { brokerTimeoutMs: 200 });
      await notices.until(() => isCurrent(parts));
      parts.broker.fault = () => fault;
      await expect.poll(() => subject.status().brokerReach).toBe('unreachable');
      parts.broker.fault = () => null;
      parts.broker.model.touch('demo');
      await notices.until(() => isCurrent(parts));
      // Each state change is reported once. The timeout is short, so a busy machine may see several.
      const changes = notices.all
        .map(({ kind }) => kind)
        .filter((kind) => /^broker-(un)?reachable$/.test(kind));
      expect(changes.length).toBeGreaterThanOrEqual(2);
      for (const [i, kind] of changes.entries()) {
        expect(kind).toBe(i % 2 === 0 ? 'broker-unreachable' : 'broker-reachable');
      }
      expect(notices.of('failure-reported')).toEqual([]);
    },
  );

  test('setBrokers switches to another broker', async () => {
    const first = await fleet();
    const second = await fleet();
    const { subject, notices } = await coordinator(first.broker, { brokers: [] });
    await notices.until((all) => all.some(({ kind }) => kind === 'broker-unreachable'));
    subject.setBrokers([second.broker.address]);
    await notices.until(() => isCurrent(second));
    expect(subject.brokers).toEqual([second.broker.address]);
    expect(first.broker.requests).toEqual([]);
  });
});

describe('lifetime', () => {
  test('close leaves no socket, no timer and no listener, and may be called twice', async () => {
    const parts = await fleet();
    const { subject, notices } = await coordinator(parts.broker);
    await notices.until(() => isCurrent(parts));
    await Promise.all([subject.close(), subject.close()]);
    await Promise.all(parts.peers.map((peer) => peer.until(() => peer.connections.size === 0)));
    const probes = parts.peers.map((peer) => peer.commands.length);
    const [host, port] = subject.metricsAddress!.split(':') as [string, string];
    const socket = connect(Number(port), host);
    const [error] = (await once(socket, 'error')) as [NodeJS.ErrnoException];
    expect(error.code).toBe('ECONNREFUSED');
    expect(parts.peers.map((peer) => peer.commands.length)).toEqual(probes);
    await subject.close();
    await expect(subject.listen()).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('leaves no timer behind, whatever was in flight', async () => {
    const parts = await fleet();
    const timers = new Set<NodeJS.Timeout>();
    const start = performance.now();
    const clock = {
      now: () => Date.now() as never,
      monotonicMs: () => performance.now() - start,
      after: (delayMs: number, callback: () => void) => {
        const timer = setTimeout(() => {
          timers.delete(timer);
          callback();
        }, delayMs);
        timers.add(timer);
        return () => {
          timers.delete(timer);
          clearTimeout(timer);
        };
      },
    };
    const { subject, notices } = await coordinator(parts.broker, { clock });
    await notices.until(() => isCurrent(parts));
    for (const peer of parts.peers) peer.isFrozen = true;
    parts.broker.fault = () => 'hang';
    parts.broker.model.touch('demo');
    const [peer] = parts.peers;
    const seen = peer!.commands.length;
    await peer!.until(() => peer!.commands.length > seen + 1);
    await subject.close({ drainTimeoutMs: 0 });
    expect(timers.size).toBe(0);
  });

  test('destroy stops immediately, and a later close waits for it', async () => {
    const parts = await fleet();
    const { subject, notices } = await coordinator(parts.broker);
    await notices.until((all) => all.length > 0);
    subject.destroy(new Error('for a test'));
    await subject.close();
    await Promise.all(parts.peers.map((peer) => peer.until(() => peer.connections.size === 0)));
    const count = notices.all.length;
    subject.destroy();
    expect(notices.all).toHaveLength(count);
  });

  test('can be closed before it starts or while its port is opening', async () => {
    const idle = createCoordinator({ metricsAddress: '127.0.0.1:0' });
    await idle.close();
    await expect(idle.listen()).rejects.toMatchObject({ code: 'CLOSED' });
    const early = createCoordinator({ metricsAddress: '127.0.0.1:0', brokers: [] });
    const listening = early.listen();
    early.destroy();
    await expect(listening).rejects.toMatchObject({ code: 'CLOSED' });
    await early.close();
  });

  test('reports a port that is in use and leaves nothing open', async () => {
    const parts = await fleet();
    const { subject } = await coordinator(parts.broker);
    const second = createCoordinator({ metricsAddress: subject.metricsAddress, brokers: [] });
    await expect(second.listen()).rejects.toMatchObject({ code: 'LISTEN_FAILED' });
    await second.close();
  });

  test('logs a throwing listener and keeps working', async () => {
    const parts = await fleet();
    const lines: string[] = [];
    const write = (_: unknown, message: string): void => void lines.push(message);
    const logger: Logger = { debug: write, info: write, warn: write, error: write };
    const { subject } = await coordinator(parts.broker, { logger });
    subject.on('metadata-pushed', () => {
      throw new Error("a listener's defect");
    });
    subject.once('metadata-pushed', ({ kind }) => lines.push(kind));
    const [peer] = parts.peers;
    await peer!.until(() => isCurrent(parts));
    expect(subject.status().proxies).toBe(4);
    // The proxy applies its metadata before the coordinator gets the reply and emits the notice.
    await expect.poll(() => lines, { timeout: 50_000 }).toContain('event listener failed');
    expect(lines.filter((line) => line === 'metadata-pushed')).toHaveLength(1);
    expect(lines).toContain('coordinator started');
  });
});

describe('options', () => {
  test('takes the brokers from a client, and leaves it open', async () => {
    const parts = await fleet();
    await using broker = createBrokerClient({ brokers: [parts.broker.address] });
    expect(() => createCoordinator({ broker, brokers: [] })).toThrow('brokers: remove it');
    expect(() => createCoordinator({ broker: 'a:1' as never })).toThrow('use brokers');
    await using subject = await createCoordinator({ broker }).listen();
    await new Promise((resolve) => subject.once('metadata-pushed', resolve));
    expect(() => subject.setBrokers([])).toThrow('in place of broker');
    await subject.close();
    expect(await broker.proxyAddresses()).toHaveLength(4);
  });

  test.each<[CoordinatorOptions, string]>([
    [{ metricsAddress: 'nowhere' }, 'metricsAddress'],
    [{ brokers: ['a:1', 'b'] }, 'brokers[1]'],
    [{ reporterId: 'a/b' }, 'reporterId'],
    [{ proxyTimeoutMs: 0 }, 'proxyTimeoutMs'],
    [{ brokerTimeoutMs: 1.5 }, 'brokerTimeoutMs'],
    [{ tickMs: 10 }, 'tickMs'],
    [{ massFailurePercent: 0 }, 'massFailurePercent'],
    [{ massFailurePercent: 101 }, 'massFailurePercent'],
    [{ massFailureMin: 0 }, 'massFailureMin'],
    [{ failureTimeoutMs: 0.5 }, 'failureTimeoutMs'],
    [{ failureTimeoutMs: 0 }, 'failureTimeoutMs'],
    [{ pushesMax: Number.NaN }, 'pushesMax'],
  ])('rejects %j and names the option', (options, name) => {
    expect(() => createCoordinator(options)).toThrow(
      expect.objectContaining({
        code: 'INVALID_OPTION',
        message: expect.stringContaining(`${name}: expected`) as string,
      }) as Error,
    );
  });

  test('the defaults match undermoon 0.6.2', () => {
    const subject = createCoordinator();
    expect(subject.brokers).toEqual(['127.0.0.1:7799']);
    subject.destroy();
  });
});
