import { parseServerUsage, type ServerState } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import { countSlots } from '@undermoon/slots';
import { createUpstreamClient } from './server-identity.ts';
import type { SourceContext, Topology } from './topology-source.ts';

/** A server that hangs must not make the whole report time out. */
const TIMEOUT_MS = 3000;

/** Describes a master for UMCTL REPORT. Upstream servers are queried only on request. Never rejects. */
export async function fetchServerState(
  context: SourceContext,
  { address, slots }: Topology['masters'][number],
): Promise<ServerState> {
  const client = createUpstreamClient(context, address);
  const cancel = context.options.clock.after(TIMEOUT_MS, () => client.destroy());
  const reply = await client.call(['INFO']);
  cancel();
  client.destroy();
  const isUp = reply.ok || reply.code === 'ERROR_REPLY';
  const info = reply.ok ? new Map(parseInfo(getReplyText(reply.value) ?? '')) : null;
  info?.set('db0', info.get(`db${context.upstream.database}`) ?? '');
  return {
    address,
    role: 'master',
    peer: null,
    slotCount: countSlots(slots),
    observedRole: isUp ? 'master' : 'unreachable',
    link: 'none',
    state: isUp ? 'ok' : 'unreachable',
    downForMs: 0,
    runId: null,
    hasSynced: false,
    mode: 'unmanaged',
    sync: 'untracked',
    lagMs: null,
    usage: info && parseServerUsage(info, null),
  };
}
