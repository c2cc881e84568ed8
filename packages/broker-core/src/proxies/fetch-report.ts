import { type NodeAddress, parseProxyReport, type ProxyReport } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { Outcome } from '@undermoon/runtime';
import { sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/** Sends `UMCTL REPORT`, which a proxy of undermoon 0.6.2 rejects. */
export async function fetchReport(
  proxy: NodeAddress,
  access: ProxyAccess,
): Promise<Outcome<ProxyReport, string>> {
  const reply = await sendProxyCommand(proxy, ['UMCTL', 'REPORT'], access);
  return reply.ok ? parseProxyReport(getReplyText(reply.value) ?? '') : reply;
}
