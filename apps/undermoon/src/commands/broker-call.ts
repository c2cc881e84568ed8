import type { AdminOptions } from '@undermoon/admin';
import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import { parseClusterName, type ClusterName } from '@undermoon/cluster-meta';

import { formatExamples, usage, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { explainBrokerError } from './broker-errors.ts';
import { resolveBrokerTarget, withBroker } from './broker-target.ts';
import { fillInCluster } from './only-cluster.ts';

/** The context of a command that talks to a broker. */
export interface Call {
  readonly broker: BrokerClient;
  readonly brokerUrl: string;
  /** The options that every function of `@undermoon/admin` takes. */
  readonly admin: AdminOptions;
  readonly invocation: Invocation;
}

/** Runs a command against its broker and returns its exit code, which defaults to 0. */
export async function runWithBroker(
  invocation: Invocation,
  run: (call: Call) => Promise<number | void>,
): Promise<number> {
  const target = resolveBrokerTarget(invocation);
  const exitCode = await withBroker(target, async (broker) => {
    const admin = { broker, ...target.access };
    const filled = await fillInCluster(invocation, broker);
    try {
      return await run({ broker, brokerUrl: target.url, admin, invocation: filled });
    } catch (error) {
      const isUnknown = error instanceof BrokerClientError && error.code === 'CLUSTER_NOT_FOUND';
      if (!isUnknown || filled.command.args[0] !== '[cluster]') throw error;
      // In "cluster scale 4", the argument was not meant as a name.
      const text = `cluster ${readClusterName(filled)} not found. Run "undermoon cluster list" to see all clusters`;
      throw new CommandError('FAILED', text + formatExamples(filled.command), { cause: error });
    }
  }).catch((error: unknown) => {
    if (!(error instanceof BrokerClientError)) throw error;
    throw new CommandError('FAILED', explainBrokerError(target, error), { cause: error });
  });
  return exitCode ?? 0;
}

/** Returns the cluster name in an argument, by default the first. */
export function readClusterName({ command, args }: Invocation, index = 0): ClusterName {
  const name = parseClusterName(args[index] ?? '');
  if (name !== null) return name;
  // It is not repeated, because a misplaced URL may have a password.
  throw usage(
    `argument ${index + 1} of ${command.name} must be a cluster name: 1 to 31 characters from A-Z a-z 0-9 @ - _${formatExamples(command)}`,
  );
}
