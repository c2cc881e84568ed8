import { surveyProxies, toAddress, type SurveyedProxy } from '@undermoon/admin';
import type { BrokerClientError } from '@undermoon/broker-api/client';

import type { Flag, Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import type { Call } from './broker-call.ts';
import { explainBrokerError } from './broker-errors.ts';
import { resolveBrokerTarget } from './broker-target.ts';

/** `--proxy` of `undermoon status`. */
export const PROXY_FLAG: Flag = {
  name: 'proxy',
  value: 'host:port',
  doc: 'If no broker is available, query this proxy and the rest of its cluster instead (comma-separated for several)',
};

const CONSEQUENCES = [
  'Proxies keep serving with the metadata they have, but failover and all other changes are unavailable,',
  'and a master that loses its replica stops serving. Start a broker, or restore its storage or connectivity.',
];

/** Returns the addresses given with `--proxy`. */
export function readSeeds(invocation: Invocation): string[] {
  return (invocation.text('proxy')?.split(',') ?? []).map((seed) => toAddress(seed, '--proxy'));
}

/**
 * Prints what the proxies report, after the brokers failed with `error`.
 * @throws CommandError FAILED if there is no seed or no proxy replies
 */
export async function printStatusWithoutBroker(
  { admin, brokerUrl, invocation }: Call,
  seeds: readonly string[],
  error: BrokerClientError,
): Promise<void> {
  const fail = (hint: string): never => {
    const message = explainBrokerError(resolveBrokerTarget(invocation), error);
    throw new CommandError('FAILED', `${message}\n${hint}`, { cause: error });
  };
  if (seeds.length === 0) {
    fail(
      'Without a broker, clusters keep serving but cannot fail over. To see what the proxies know, run "undermoon status --proxy <host:port>"',
    );
  }
  const proxies = await surveyProxies({ seeds, credentials: admin.credentials, tls: admin.tls });
  if (proxies.every(({ epoch }) => epoch === null)) {
    fail(`Cannot query the proxies either: ${proxies.map(describeSeedFailure).join('; ')}`);
  }
  const isReachable = error.status !== null;
  const problem = isReachable ? 'cannot access its storage' : 'is unreachable';
  if (invocation.has('json')) {
    const broker = { url: brokerUrl, isAvailable: false, problem: `the broker ${problem}` };
    printJson({ broker, proxyReports: proxies });
    return;
  }
  const head = ['PROXY', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'ROLE', 'STATE', 'SLOTS'];
  printText(
    [
      `broker   ${brokerUrl} ${problem}`,
      ...CONSEQUENCES.map((line) => `         ${line}`),
      '',
      'As reported by the proxies, without spares or other clusters:',
      formatTable(head, proxies.flatMap(formatRows)),
    ].join('\n'),
  );
}

function describeSeedFailure({ address, health }: SurveyedProxy): string {
  return health === 'auth required'
    ? `${address} requires a password. Set UNDERMOON_CONTROL_PASSWORD`
    : `${address} is ${health}`;
}

function formatRows({ address, cluster, epoch, health, nodes }: SurveyedProxy): string[][] {
  const head = [address, cluster ?? '-', String(epoch ?? '-'), health];
  if (cluster === null) return [[...head, '', '', '', '']];
  return nodes.map((node, index) => [
    ...(index === 0 ? head : head.map(() => '')),
    node.address,
    node.role === 'replica' && node.peer !== null ? `replica of ${node.peer}` : node.role,
    node.state,
    node.slots,
  ]);
}
