import { setTimeout as wait } from 'node:timers/promises';

import {
  ImportSession,
  parseImportSource,
  hasMigrations,
  unlessAborted,
  countEvictedKeys,
  countKeys,
} from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { ClusterName, NodeMeta } from '@undermoon/cluster-meta';

import type { Command, Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { formatTable } from '../output/status-table.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { handleStopSignals } from '../stop-signals.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { runWithBroker, readClusterName } from './cluster-call.ts';
import { readCredentials } from './logins.ts';
import { printJson, printText } from '../output/print.ts';
import { readBytesPerSecond } from './scale.ts';

const LOOK_MS = 500;
/** Large values that were written all the time are only copied now. */
const STOP_MS_MAX = 600_000;
const HEAD = ['FROM', 'TO', 'STATE', 'DONE', 'KEYS', 'MB', 'LAG'] as const;

/** `undermoon import`. */
export const IMPORT_COMMAND: Command = {
  name: 'import',
  args: ['name', 'source'],
  summary:
    'Copy a running Redis or Valkey server, or a whole cluster, into a cluster, and follow its writes.',
  details:
    'The cluster has to be empty, and nobody else may write to it meanwhile. The source goes on serving; it shows more replicas.\n' +
    'Any node of a Redis Cluster stands for all of its masters.\n' +
    "A cluster of undermoon is named by its broker, with the broker's token and the password of the Redis servers if there are any. Do not scale it meanwhile.\n" +
    'With rediss:// the certificate of the source has to be trusted: NODE_EXTRA_CA_CERTS names a file with the authority if it is your own.\n' +
    'It follows every write until Ctrl-C. With --cut-over it ends once the cluster has everything: then the source refuses writes, and\n' +
    'clients can use the cluster instead.',
  flags: [
    {
      name: 'cut-over',
      doc: 'When all is copied, end writes at the source, await the last, and end',
    },
    {
      name: 'speed',
      value: 'MB/s',
      doc: "How fast to copy, even if the source's clients wait longer; default: as fast as they allow",
    },
    ...BROKER_FLAGS,
  ],
  examples: [
    'undermoon import demo redis://10.0.0.9:6379',
    'undermoon import demo redis://:secret@10.0.0.9:6379 --cut-over',
    'undermoon import demo http://10.0.0.8:7799/old --cut-over',
  ],
  run: (invocation) => {
    const source = parseImportSource(invocation.words[1] ?? '');
    const speed = readBytesPerSecond(invocation, 'speed');
    return runWithBroker(invocation, async ({ broker }) => {
      const name = readClusterName(invocation);
      const credentials = readCredentials(invocation.env).servers;
      const masters = (): Promise<readonly NodeMeta[]> => mastersOf(broker, name);
      const nodes = await masters();
      await checkEmpty(name, nodes, credentials);
      const target = { name, nodes, credentials, masters };
      const before = await countEvictedKeys(nodes, credentials);
      const evicted = async (): Promise<number | null> => {
        const now = await countEvictedKeys(nodes, credentials);
        return before === null || now === null ? null : now - before;
      };
      const copies = await ImportSession.start(source, target);
      copies.setSpeed(speed);
      await follow(copies, name, invocation, evicted);
    });
  },
};

/** The masters that have slots. */
async function mastersOf(broker: BrokerClient, name: ClusterName): Promise<readonly NodeMeta[]> {
  const cluster = await broker.cluster(name);
  if (cluster === null) throw new CommandError('IMPORT', `there is no cluster ${name}`);
  return cluster.nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
}

/** Refuses masters that have keys, or whose slots are being moved. */
async function checkEmpty(
  name: ClusterName,
  nodes: readonly NodeMeta[],
  credentials: Parameters<typeof countKeys>[1],
): Promise<void> {
  if (hasMigrations(nodes)) {
    throw new CommandError('IMPORT', `slots of cluster ${name} are being moved`);
  }
  const keys = await countKeys(nodes, credentials);
  if (keys === 0) return;
  const found =
    keys === null
      ? 'a Redis server does not answer'
      : `it has ${keys} keys, which FLUSHALL at each of its proxies deletes`;
  throw new CommandError('IMPORT', `cluster ${name} has to be empty: ${found}`);
}

/** Shows how far the copies are until a signal, or until clients can be switched. `evictedCount`: of keys, since the beginning; null if a server did not report it. */
async function follow(
  copies: ImportSession,
  name: ClusterName,
  invocation: Invocation,
  evictedCount: () => Promise<number | null>,
): Promise<void> {
  const signals = handleStopSignals();
  const again = new AbortController();
  signals.onFurther(() => again.abort());
  const over = new AbortController();
  const drawing = draw(copies, AbortSignal.any([over.signal, signals.abort]), invocation);
  const tell = async (event: string, text: (lack: string) => string): Promise<void> => {
    const evicted = await evictedCount();
    if (invocation.has('json'))
      printJson({ event, cluster: name, evicted, copies: copies.progress });
    else printText(text(describeEvictions(evicted)));
  };
  try {
    await unlessAborted(signals.abort, 'interrupted: not every key was copied', () =>
      copies.ready(),
    );
    await tell(
      'in-step',
      (lack) => `cluster ${name} has every key${lack}, and follows the writes of the source`,
    );
    if (!invocation.has('cut-over')) {
      await copies.follow(signals.abort);
      await tell('stopping', () => 'awaiting the last writes; Ctrl-C again ends this at once');
      await unlessAborted(again.signal, 'interrupted: the last writes may be missing', () =>
        copies.catchUp(STOP_MS_MAX),
      );
      await tell(
        'stopped',
        (lack) => `cluster ${name} has every write up to now${lack}, and follows no more`,
      );
      return;
    }
    await copies.cutOver({
      interrupted: signals.abort,
      impatient: again.signal,
      warn: (text) => process.stderr.write(`undermoon: ${text}\n`),
    });
    over.abort();
    await drawing;
    await tell(
      'cut-over',
      (lack) =>
        `cluster ${name} has every write${lack}: switch the clients now. The source refuses writes until "CONFIG SET min-replicas-to-write 0"`,
    );
  } finally {
    over.abort();
    await copies.stop();
    await drawing;
    signals.ignore();
  }
}

function describeEvictions(count: number | null): string {
  if (count === null) return ', but did not report whether it has evicted any';
  return count > 0 ? `, but has evicted ${count} keys for lack of memory` : '';
}

async function draw(
  copies: ImportSession,
  signal: AbortSignal,
  invocation: Invocation,
): Promise<void> {
  const isJson = invocation.has('json');
  if (!isJson && !process.stdout.isTTY) return;
  const screen = new LiveScreen(process.stdout);
  while (!signal.aborted) {
    if (isJson) printJson({ event: 'progress', copies: copies.progress });
    else {
      const rows = copies.progress.map(({ from, to, state, done, keys, bytes, lagBytes }) => [
        from,
        to,
        state,
        `${Math.floor(done * 100)} %`,
        `${keys}`,
        (bytes / 1e6).toFixed(1),
        `${lagBytes} B`,
      ]);
      screen.draw(formatTable(HEAD, rows).split('\n'));
    }
    await wait(LOOK_MS, undefined, { signal }).catch(() => undefined);
  }
}
