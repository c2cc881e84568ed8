// A change of the prefix rules, with a crash in each of its phases.
import { changeKeyPrefixes } from '@undermoon/admin';
import type { LocalCluster } from '@undermoon/local-cluster';
import { keySlot } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { crashHost, getProxy, pauseAll, reviveAll, startIdleCluster } from '../src/test-cluster.ts';
import { connect, countUp, expectStored, hasSlot } from './prefix-fixture.ts';
import { useCluster } from './use-cluster.ts';

const PHASES = ['pausing', 'copying', 'deleting'] as const;
const VICTIMS = [
  'broker',
  'source',
  'destination',
  'source proxy',
  'destination proxy',
  'frozen source',
] as const;
const KEYS = Array.from({ length: 40_000 }, (_, index) => `jobs:stored:${index}`);
const COUNTERS = Array.from({ length: 6 }, (_, index) => `jobs:counter:${index}`);

const running = useCluster(() =>
  startIdleCluster({
    shards: 3,
    spareProxies: 0,
    settings: { proxy: { thread_number: 2 }, coordinator: { mass_failure_percent: 100 } },
  }),
);

async function readConfig({ brokerClient, name }: LocalCluster) {
  return (await brokerClient.cluster(name))!.config;
}

test.each(VICTIMS.flatMap((victim) => PHASES.map((phase) => [victim, phase] as const)))(
  'a crash of the %s while keys are %s loses none',
  { timeout: 180_000 },
  async (victim, phase) => {
    const cluster = running();
    const { brokerClient, name } = cluster;
    await untilHealthy(cluster, 60_000);
    const isAdding = !(await readConfig(cluster)).keyPrefixes?.includes('jobs:');
    const masters = (await brokerClient.cluster(name))!.nodes.filter(
      ({ slots }) => slots.length > 0,
    );
    const hasRule = ({ slots }: (typeof masters)[number]): boolean =>
      slots.some(({ ranges }) => hasSlot(ranges, keySlot('jobs:')));
    const wantsRule = victim.startsWith('destination') === isAdding;
    const host = getProxy(
      cluster,
      masters.find((each) => hasRule(each) === wantsRule)?.proxyAddress,
    );
    const { standaloneAddress } = cluster.proxies.find((each) => each !== host)!;
    const client = connect(standaloneAddress);
    const value = `${victim} ${phase}`;
    for (let from = 0; from < KEYS.length; from += 5000)
      await client.mset(KEYS.slice(from, from + 5000).flatMap((key) => [key, value]));
    await client.mset(COUNTERS.flatMap((key) => [key, 0]));
    const load = countUp(standaloneAddress, COUNTERS);

    const verb = isAdding ? 'add' : 'remove';
    const options = { ...cluster.adminOptions, cluster: name, [verb]: ['jobs:'] };
    const change = changeKeyPrefixes(options).catch(String);
    const readPhase = async () => (await readConfig(cluster)).prefixChange?.phase;
    await expect.poll(readPhase, { interval: 1 }).toBe(phase);
    if (victim === 'broker') await cluster.broker.restart({ keepData: true });
    else if (victim.endsWith('proxy')) await host.restart();
    else {
      await (victim === 'frozen source' ? pauseAll([...host.redis, host]) : crashHost(host));
      // The change must end without that host, and before a command to it would time out.
      await expect.poll(readPhase, { timeout: 40_000 }).toBeUndefined();
      await reviveAll([...host.redis, host]);
    }
    await expect.poll(readPhase).toBeUndefined();
    await change;
    await untilHealthy(cluster, 60_000);

    const { counts, errors } = await load.stop();
    const { keyPrefixes = [] } = await readConfig(cluster);
    expect(keyPrefixes.includes('jobs:')).toBe(isAdding);
    await expectStored(cluster, 'jobs:', [...KEYS, ...COUNTERS], (key) =>
      isAdding ? 'jobs:' : key,
    );
    expect(new Set(await client.mget(KEYS))).toEqual(new Set([value]));
    for (const key of COUNTERS) {
      const doubtful = errors.filter((error) => error.startsWith(`${key}:`)).length;
      expect(Number(await client.get(key)) - counts.get(key)!).toSatisfy(
        (extra: number) => extra >= 0 && extra <= doubtful,
      );
    }
  },
);
