import {
  encodePrefixStep,
  isUnknownSubcommand,
  type NodeAddress,
  parsePrefixStepResult,
  type PrefixStep,
  type PrefixStepResult,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { type ProxyAccess, sendProxyCommand } from './proxy-command.ts';

/** Has a proxy run a step of a change of the prefix rules. A proxy that does not reply is `pending`. */
export async function requestPrefixStep(
  proxy: NodeAddress,
  step: PrefixStep,
  access: ProxyAccess,
): Promise<PrefixStepResult> {
  const reply = await sendProxyCommand(
    proxy,
    ['UMCTL', 'PREFIXES', encodePrefixStep(step)],
    access,
  );
  const result = reply.ok ? parsePrefixStepResult(getReplyText(reply.value) ?? '') : reply;
  return result.ok ? result.value : { state: 'pending', reason: result.message, settled: [] };
}

/** Checks whether a proxy is known to run a release without prefix rules. */
export async function lacksPrefixes(proxy: NodeAddress, access: ProxyAccess): Promise<boolean> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'PREFIXES'], access);
  return !reply.ok && isUnknownSubcommand(reply.message);
}
