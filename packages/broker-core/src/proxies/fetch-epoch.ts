import { parseEpoch, type Epoch, type NodeAddress } from '@undermoon/cluster-meta';
import { mapInBatches, sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/** Sends `UMCTL GETEPOCH`. Returns `null` if the proxy is unreachable or its reply is not a valid epoch. */
export async function fetchProxyEpoch(
  address: NodeAddress,
  access: ProxyAccess = {},
  connectTimeoutMs?: number,
): Promise<Epoch | null> {
  const reply = await sendProxyCommand(address, ['UMCTL', 'GETEPOCH'], access, connectTimeoutMs);
  return reply.ok && reply.value.type === 'integer' ? parseEpoch(Number(reply.value.value)) : null;
}

/** Fetches the epochs of several proxies. */
export async function fetchEpochs(
  addresses: readonly NodeAddress[],
  fetchEpoch: (address: NodeAddress) => Promise<Epoch | null>,
): Promise<ReadonlyMap<NodeAddress, Epoch | null>> {
  const epochs = await mapInBatches(addresses, fetchEpoch);
  return new Map(addresses.map((address, index) => [address, epochs[index] ?? null]));
}
