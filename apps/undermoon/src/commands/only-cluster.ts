import type { BrokerClient } from '@undermoon/broker-api/client';
import { parseClusterName } from '@undermoon/cluster-meta';
import { formatUsage } from '@undermoon/settings/cli';

import { formatExamples, usage, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { NO_CLUSTERS } from '../output/print.ts';

/**
 * Puts the only cluster in place of an omitted `[cluster]`. The form of the arguments decides whether it was omitted,
 * so that a misspelled name is reported and never redirects a command to another cluster.
 * @throws CommandError USAGE if there are several clusters or another argument is missing, or FAILED if there is none
 */
export async function fillInCluster(
  invocation: Invocation,
  broker: BrokerClient,
): Promise<Invocation> {
  const { command, args } = invocation;
  if (command.args[0] !== '[cluster]') return invocation;
  const missing = command.args[args.length];
  const mayBeOmitted = missing !== undefined || command.rest !== undefined;
  const isOmitted = args.length === 0 || (mayBeOmitted && (command.omitsCluster?.(args) ?? true));
  const names: readonly string[] = isOmitted ? await broker.clusterNames() : [];
  const help = `Usage: undermoon ${formatUsage(command)}`;
  // "user delete demo" lacks the user, not the cluster.
  if (!isOmitted || names.includes(args[0] ?? '')) {
    if (missing === undefined) return invocation;
    throw usage(
      `${command.name} requires <${missing}> after the cluster "${args[0]}". ${help}${formatExamples(command)}`,
    );
  }
  if (names.length === 0) throw new CommandError('FAILED', NO_CLUSTERS);
  if (names.length > 1)
    throw usage(`there are several clusters, so name one: ${names.join(', ')}. ${help}`);
  return { ...invocation, args: [...names, ...args] };
}

/** `Command.omitsCluster` for a path or URL. A bare word, unlike `./word`, counts as a cluster, and so does an empty variable. */
export function startsWithLocation([first = '']: readonly string[]): boolean {
  return first !== '' && parseClusterName(first) === null;
}
