// A cluster without replicas recreates the shards of a lost host.
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import {
  getProxy,
  pauseAll,
  registerAgain,
  reviveAll,
  startIdleCluster,
} from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
const KEY = 'key';

const running = useCluster(() =>
  startIdleCluster({
    shards: 1,
    replicas: 0,
    recreateLostShards: true,
    spareProxies: 1,
  }),
);

/** Waits until the master has confirmed a witness, and returns their proxies. */
async function untilWitnessed() {
  const cluster = running();
  return until(
    'the master has a witness',
    async () => {
      const nodes = (await cluster.brokerClient.cluster(cluster.name))?.nodes ?? [];
      const master = nodes.find(({ sync }) => sync?.isWitnessed);
      return (
        master !== undefined &&
        ([
          getProxy(cluster, master.proxyAddress),
          getProxy(cluster, master.sync?.witness?.proxy),
        ] as const)
      );
    },
    WAIT,
  );
}

/** Returns the first reply to GET that is not an error. */
async function untilServed(proxy: string) {
  await using client = await RawClient.connect(proxy);
  return await until(
    `${proxy} serves the key`,
    async () => {
      const reply = await client.command('GET', KEY);
      return reply.type !== 'error' && reply;
    },
    WAIT,
  );
}

it(
  'recreates the shard of a paused and of a killed host, without old data',
  { timeout: 240_000 },
  async () => {
    const cluster = running();
    const [first, second] = await untilWitnessed();
    await using early = await RawClient.connect(first.address);
    expect(await early.command('SET', KEY, 'outdated')).toMatchObject({ value: 'OK' });

    await pauseAll([first, ...first.redis]);
    expect(await untilServed(second.address)).toMatchObject({ type: 'null' });

    // The old master wakes up with its old metadata, and only its lease can stop it.
    await pauseAll(cluster.coordinators);
    const late = early.command('GET', KEY);
    await reviveAll([...first.redis, first]);
    expect(await late).toMatchObject({ type: 'error' });
    await first.restart();
    await using restarted = await RawClient.connect(first.address);
    expect(await restarted.command('GET', KEY)).toMatchObject({ type: 'error' });
    await reviveAll(cluster.coordinators);
    expect((await cluster.snapshot()).dataLosses?.at(-1)).toMatchObject({ cause: 'recreation' });

    await registerAgain(cluster, first);
    expect(await untilWitnessed()).toEqual([second, first]);
    await using server = await RawClient.connect(first.redis[0].address);
    expect(await server.command('GET', KEY)).toMatchObject({ type: 'bulk' });

    await cluster.killHost(second);
    expect(await untilServed(first.address)).toMatchObject({ type: 'null' });
    await cluster.restartHost(second);
    expect(await untilWitnessed()).toEqual([first, second]);
  },
);
