import { toClusterName, type AdminOptions } from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import type { Invocation } from '../command-line.ts';
import { explainBrokerErrors } from './broker-errors.ts';
import { resolveBrokerTarget, withBroker } from './broker-target.ts';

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
  const exitCode = await explainBrokerErrors(target, () =>
    withBroker(target, (broker) =>
      run({ broker, brokerUrl: target.url, admin: { broker, ...target.access }, invocation }),
    ),
  );
  return exitCode ?? 0;
}

/** Returns the cluster name in the first argument. */
export function readClusterName({ args }: Invocation): ClusterName {
  return toClusterName(args[0] ?? '', 'name');
}
