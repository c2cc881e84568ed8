import {
  BrokerClientError,
  type BrokerClient,
  type ProxyReplies,
  type RelayedReply,
} from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';

import type { NodeAccess } from '../../node-probe.ts';

/**
 * Lets probes without the control password query proxies through the broker. That password controls the proxies, so a
 * `read` token would restrict nothing if its holder needed it.
 */
export function withBrokerRelay(access: NodeAccess, broker: BrokerClient): NodeAccess {
  if (access.credentials !== null && access.isRemote !== true) return access;
  // One request returns the replies to all status commands, so concurrent commands share it.
  const inFlight = new Map<NodeAddress, Promise<ProxyReplies | null>>();
  const relay = async (address: NodeAddress, command: string): Promise<RespValue | null> => {
    const request =
      inFlight.get(address) ??
      fetchReplies(broker, address).finally(() => inFlight.delete(address));
    inFlight.set(address, request);
    const reply = (await request)?.[command];
    return reply === undefined ? null : toRespValue(reply);
  };
  return { ...access, relay };
}

async function fetchReplies(
  broker: BrokerClient,
  address: NodeAddress,
): Promise<ProxyReplies | null> {
  try {
    return await broker.proxyStatus(address);
  } catch (error) {
    // The probe then reports that the proxy requires a password.
    if (error instanceof BrokerClientError) return null;
    throw error;
  }
}

function toRespValue(reply: RelayedReply): RespValue {
  if (reply === null) return { type: 'null' };
  if (typeof reply === 'number') return { type: 'integer', value: reply };
  if (typeof reply === 'string') return { type: 'bulk', value: Buffer.from(reply) };
  return { type: 'array', items: reply.map(toRespValue) };
}
