import type { MixCommand } from '../command-line.ts';
import { flood } from '../load.ts';
import { selectByName } from '../workloads.ts';
import { computeRatio, formatMedian } from './interleave.ts';
import { measureRow } from './measure-row.ts';
import { createPart, formatKeyIndex } from './mix-rows.ts';
import { Testbed } from './testbed.ts';

/** valkey-benchmark replaces `{tag}` with the hash tag of a random slot of the node that it sends to. */
const PREFIX = 'k:{tag}:';
const KEYS_PER_SLOT = 4;
/** Enough random slots to fill 99% of them. */
const FILL_REQUESTS = 80_000;
const VALUE = 'v'.repeat(64);

const ROWS = [1, 16].flatMap((pipeline) =>
  ['GET', 'SET'].map((name) => {
    const command = [name, `${PREFIX}__rand_int__`, ...(name === 'SET' ? [VALUE] : [])];
    return {
      name: `${name.toLowerCase()}${pipeline === 1 ? '' : '-p16'}`,
      title: `\`${name}\`${pipeline === 1 ? '' : ', pipeline 16'}`,
      part: createPart(command, { pipeline, keyCount: KEYS_PER_SLOT }),
      requests: pipeline === 1 ? 20_000 : 150_000,
    };
  }),
);

/** Runs `bench total` and returns its exit code. */
export async function runTotal(command: MixCommand): Promise<number> {
  const selected = selectByName(ROWS, command.only);
  await using testbed = new Testbed(command);
  const cores = testbed.cores.proxy;
  const nodes = await testbed.startValkeyCluster({ cores, hasReplicas: true });
  const nodePids = nodes.map((node) => node.process.pid);
  const clusters = [
    await testbed.startUndermoonCluster(cores),
    await testbed.startUndermoonCluster(cores, 'async'),
  ];
  const subjects = [
    testbed.createSubject(nodes[0]?.port ?? 0, nodePids),
    ...clusters.map(({ clusterPort, proxyPids, serverPids }) =>
      testbed.createSubject(clusterPort, [...proxyPids, ...serverPids]),
    ),
  ].map((subject) => ({ ...subject, isCluster: true }));
  const pairs = Array.from({ length: KEYS_PER_SLOT }, (_, i) => [
    PREFIX + formatKeyIndex(i),
    VALUE,
  ]);
  const fill = createPart(['MSET', ...pairs.flat()]);
  for (const subject of subjects) await flood([fill], FILL_REQUESTS, subject);
  const rows: string[][] = [];
  for (const row of selected) {
    const [valkey = [], ...modes] = (await measureRow(row, subjects, command)).cpuUs;
    const cells = modes.flatMap((own) => [formatMedian(own), computeRatio(own, valkey).toFixed(2)]);
    rows.push([row.title, formatMedian(valkey), ...cells]);
  }
  testbed.print([
    {
      title:
        'Server-side CPU time per request in µs, with four masters, four replicas and 50 clients',
      head: [
        'workload',
        'Valkey Cluster',
        'undermoon, proxies and servers',
        'ratio',
        'with `async`',
        'ratio',
      ],
      rows,
    },
  ]);
  return 0;
}
