// One host or server fails or is overloaded while everything else is healthy.
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as wait } from 'node:timers/promises';
import { encodeCommand } from '@undermoon/resp';
import { RawClient, slotTags } from '@undermoon/testkit';
import { clusterDocument } from '../../broker-http.ts';
import { OWNER_IS_LOST, OWNER_SURVIVES, type Scenario } from '../scenario.ts';
import { untilSteady } from '../steady.ts';

const WAIT_MS = 30_000;
/** After this time, no more replies from the lost host can arrive. */
const TAKEN_OVER_MS = 1000;
const RESYNC_MS = 3000;
const VALUE_BYTES = 50 * 1024 * 1024;
const LAZY_CLIENTS = 50;
const MSET_KEYS = 100_000;
const BUSY_MS = 8000;
const MINUTE_MS = 60_000;

/** The baseline: an ordinary failover. */
export const hostLost: Scenario = {
  name: 'host-lost',
  title: 'a host and its data are lost permanently',
  allowance: OWNER_IS_LOST,
  outageMsMax: 10_000,
  async inject(stage) {
    const { owner } = await stage.cluster.pair();
    const lostAt = stage.fault();
    await stage.lose(owner);
    await stage.writers.waitForWrites(lostAt + TAKEN_OVER_MS, WAIT_MS);
  },
};

/** The replica has all the data and must not resync from the empty master. */
export const emptyMaster: Scenario = {
  name: 'empty-master',
  title: 'a master without persistence is killed and immediately restarts empty',
  allowance: OWNER_IS_LOST,
  outageMsMax: 10_000,
  async inject({ cluster, fault }) {
    const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
    const { owner } = await cluster.pair();
    const master = nodes.find(
      ({ slots, proxy_address: proxy }) => slots.length > 0 && proxy === owner.proxyAddress,
    );
    const server = owner.servers[owner.serverAddresses.indexOf(master?.address ?? '')];
    if (server === undefined) throw new Error('no master at the first host');
    fault();
    await server.kill();
    server.start();
    await wait(RESYNC_MS);
  },
};

/** Each round lasts one minute. */
export const busyMachine: Scenario = {
  name: 'busy-machine',
  title: 'nothing fails, but the machine runs two busy loops per core',
  allowance: OWNER_SURVIVES,
  outageMsMax: 5000,
  async inject(stage) {
    stage.fault();
    using _loops = busyLoops();
    await untilSteady(stage, MINUTE_MS);
  },
};

/** An overloaded proxy must not be failed over. */
export const neverRead: Scenario = {
  name: 'never-read',
  title:
    '50 clients request 50 MB each and never read it; then an MSET of 100,000 keys runs with two busy loops per core',
  allowance: OWNER_SURVIVES,
  // Redis copies all 2.5 GB before it serves other clients. That takes 2 to 5 s even without a proxy, and 7 to 12 s
  // under CPU contention.
  outageMsMax: 15_000,
  async inject(stage) {
    const { owner } = await stage.cluster.pair();
    const tag = slotTags()[0] ?? '';
    await using client = await RawClient.connect(owner.proxyAddress);
    await client.command('SET', `{${tag}}large`, Buffer.alloc(VALUE_BYTES, 'x'));
    stage.fault();
    const lazy = await Promise.all(
      Array.from({ length: LAZY_CLIENTS }, () => RawClient.connect(owner.proxyAddress)),
    );
    for (const one of lazy) {
      one.pause();
      await one.send(`GET {${tag}}large\r\n`);
    }
    await untilSteady(stage, BUSY_MS);
    await Promise.all(lazy.map((one) => one.close()));
    using _loops = busyLoops();
    const pairs = Array.from({ length: MSET_KEYS }, (_, n) => [`{${tag}}many:${n}`, 'v']).flat();
    await client.send(encodeCommand(['MSET', ...pairs]));
    const [{ type }] = await Promise.all([client.reply(), untilSteady(stage, BUSY_MS)]);
    stage.expect(type === 'simple', 'a large MSET succeeds');
    await client.command('DEL', `{${tag}}large`);
  },
};

/** Runs two busy loops per core until disposed. */
function busyLoops(): Disposable {
  const loops = Array.from({ length: 2 * availableParallelism() }, () =>
    spawn('sh', ['-c', 'while :; do :; done']),
  );
  return {
    [Symbol.dispose]: () => {
      for (const loop of loops) loop.kill('SIGKILL');
    },
  };
}
