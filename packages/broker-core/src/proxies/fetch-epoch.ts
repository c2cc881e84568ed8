import { parseEpoch, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';
import { sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/** Sends `UMCTL GETEPOCH`. Returns `null` if the proxy is unreachable or its reply is not a valid epoch. */
export async function fetchProxyEpoch(
  address: NodeAddress,
  access: ProxyAccess = {},
  connectTimeoutMs?: number,
): Promise<Epoch | null> {
  const reply = await sendProxyCommand(address, ['UMCTL', 'GETEPOCH'], access, connectTimeoutMs);
  return reply.ok && reply.value.type === 'integer' ? parseEpoch(Number(reply.value.value)) : null;
}
