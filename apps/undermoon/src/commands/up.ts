import path from 'node:path';

import { readInteger, type Command, type Invocation } from '../command-line.ts';
import { hasColor } from '../output/print.ts';
import type { UpRequest } from '../up/run-up.ts';

const DEFAULTS = { nodes: 4, spare: 1, port: 7001, brokerPort: 7799, dir: './.undermoon' } as const;
/** One pair to grow by, and one that replaces a lost host. */
const TOUR_SPARE = 2;
const NODES_MAX = 400;
const SPARE_MAX = 50;
const PORT_MAX = 65_535;

/** `undermoon up`. */
export const UP_COMMAND: Command = {
  name: 'up',
  args: [],
  summary: 'Start a local cluster of real Redis servers and keep it until Ctrl-C.',
  flags: [
    {
      name: 'nodes',
      value: 'number',
      doc: `Redis servers in the cluster, a multiple of 4 (default: ${DEFAULTS.nodes})`,
    },
    {
      name: 'spare',
      value: 'pairs',
      doc: `Pairs of proxies that stand by, each with two Redis servers (default: ${DEFAULTS.spare})`,
    },
    { name: 'cluster', value: 'name', doc: 'Name of the cluster (default: demo)' },
    {
      name: 'port',
      value: 'port',
      doc: `Port of the first proxy; the others follow, Redis servers 1000 above, replicas 1800 (default: ${DEFAULTS.port})`,
    },
    {
      name: 'broker-port',
      value: 'port',
      doc: `Port of the broker; the coordinators have the next two that are not taken (default: ${DEFAULTS.brokerPort})`,
    },
    {
      name: 'dir',
      value: 'folder',
      doc: `Folder for data and logs; emptied at each start (default: ${DEFAULTS.dir})`,
    },
    {
      name: 'engine',
      value: 'path',
      doc: 'Redis or Valkey server to use (default: $UNDERMOON_ENGINE, else the one in PATH)',
    },
    {
      name: 'tour',
      doc: `Let the cluster grow, lose a host and shrink while clients work, say what they saw, and end: 0 means no error and no lost write (default for --spare: ${TOUR_SPARE})`,
    },
    { name: 'json', doc: 'Print one JSON object when ready, then one JSON event per line' },
    { name: 'quiet', doc: 'Print only errors and the ready line' },
  ],
  examples: [
    'undermoon up',
    'undermoon up --nodes 8 --spare 0',
    'undermoon up --tour',
    'undermoon up --json --port 21001 --broker-port 21999 --dir /tmp/demo',
  ],
  run: async (invocation) => {
    // What other commands need not wait for: a cluster client, and what draws the progress.
    const { createReporter } = await import('../up/reporter.ts');
    const { runUp } = await import('../up/run-up.ts');
    const { stdout, stderr } = process;
    const reporter = createReporter({
      json: invocation.has('json'),
      quiet: invocation.has('quiet'),
      stdout,
      stderr,
      self: getOwnCommand(invocation.env['npm_command'], process.argv[1] ?? ''),
      hasColor: hasColor(invocation.env),
    });
    return runUp(readUpRequest(invocation), reporter);
  },
};

function readUpRequest(invocation: Invocation): UpRequest {
  const isTour = invocation.has('tour');
  const port = (flag: string, otherwise: number): number =>
    readInteger(invocation, flag, { min: 1, max: PORT_MAX, otherwise });
  const nodes = readInteger(invocation, 'nodes', {
    min: 4,
    max: NODES_MAX,
    otherwise: DEFAULTS.nodes,
    also: 'a multiple of 4',
  });
  const sparePairs = readInteger(invocation, 'spare', {
    min: isTour ? TOUR_SPARE : 0,
    max: SPARE_MAX,
    otherwise: isTour ? TOUR_SPARE : DEFAULTS.spare,
  });
  const options = {
    name: invocation.text('cluster') ?? undefined,
    nodes,
    spareProxies: 2 * sparePairs,
    port: port('port', DEFAULTS.port),
    brokerPort: port('broker-port', DEFAULTS.brokerPort),
    directory: invocation.text('dir') ?? DEFAULTS.dir,
    engine: invocation.text('engine') ?? undefined,
    env: invocation.env,
  };
  return { options, isTour };
}

// Whoever came by `npm start` or `npx` has no such program in PATH.
function getOwnCommand(npmCommand: string | undefined, file: string): string {
  if (npmCommand === 'exec') return 'npx undermoon';
  return path.basename(file) === 'undermoon' ? 'undermoon' : `node ${path.relative('.', file)}`;
}
