import {
  importData,
  type ImportEvent,
  type ImportProgress,
  type ImportReport,
} from '@undermoon/admin';

import type { Command } from '../command-line.ts';
import { LiveScreen } from '../output/live-screen.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { readBytesPerSecond } from './scale.ts';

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
  run: (invocation) => runWithBroker(invocation, runImport),
};

async function runImport({ admin, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const isJson = invocation.has('json');
  const cutOver = invocation.has('cut-over');
  const screen = process.stdout.isTTY && !isJson ? new LiveScreen(process.stdout) : null;
  const print = (event: Milestone, { evictedKeys, transfers }: ImportReport): void => {
    if (isJson) printJson({ event, cluster, evicted: evictedKeys, copies: transfers });
    else printText(MESSAGES[event](cluster, describeEvictions(evictedKeys)));
  };
  const onProgress = (event: ImportEvent): void => {
    if (event.type === 'warning') process.stderr.write(`undermoon: ${event.message}\n`);
    else if (event.type !== 'progress')
      print(event.type === 'in-sync' ? 'in-step' : 'stopping', event);
    else if (isJson) printJson({ event: 'progress', copies: event.transfers });
    else screen?.draw(formatTable(HEAD, event.transfers.map(formatRow)).split('\n'));
  };
  const source = invocation.words[1] ?? '';
  const bytesPerSecond = readBytesPerSecond(invocation, 'speed');
  const report = await withStopSignals((signals) =>
    importData({ ...admin, ...signals, cluster, source, cutOver, bytesPerSecond, onProgress }),
  );
  print(cutOver ? 'cut-over' : 'stopped', report);
}

type Milestone = 'in-step' | 'stopping' | 'stopped' | 'cut-over';

const MESSAGES: Record<Milestone, (cluster: string, evictions: string) => string> = {
  'in-step': (cluster, evictions) =>
    `cluster ${cluster} has every key${evictions}, and follows the writes of the source`,
  stopping: () => 'awaiting the last writes; Ctrl-C again ends this at once',
  stopped: (cluster, evictions) =>
    `cluster ${cluster} has every write up to now${evictions}, and follows no more`,
  'cut-over': (cluster, evictions) =>
    `cluster ${cluster} has every write${evictions}: switch the clients now. The source refuses writes until "CONFIG SET min-replicas-to-write 0"`,
};

function describeEvictions(count: number | null): string {
  if (count === null) return ', but did not report whether it has evicted any';
  return count > 0 ? `, but has evicted ${count} keys for lack of memory` : '';
}

function formatRow({ from, to, state, done, keys, bytes, lagBytes }: ImportProgress): string[] {
  const percent = `${Math.floor(done * 100)} %`;
  return [from, to, state, percent, `${keys}`, (bytes / 1e6).toFixed(1), `${lagBytes} B`];
}
