import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { getBulkPayload, splitElements } from '../../protocol/split-command.ts';
import { type Tenant, toClientChannel } from '../../protocol/tenant.ts';
import { getEventKey } from './pubsub-scope.ts';

/**
 * Removes a tenant's prefixes from a RESP2 message frame.
 * @returns `null` unless the message was published on one of its channels, or is an event about one of its keys.
 */
export function toTenantMessage(frame: Buffer, tenant: Tenant): Buffer | null {
  const [type = '', ...elements] = splitElements(frame).map(getBulkPayload);
  let payload = elements.pop() ?? Buffer.alloc(0);
  const names = elements.map((name) => name.toString('latin1'));
  const channel = names.at(-1) ?? '';
  if (!channel.startsWith(tenant.channelPrefix)) {
    const key = getEventKey(channel, payload.toString('latin1'));
    if (key?.startsWith(tenant.keyPrefix) !== true) return null;
    if (channel.startsWith('__keyevent')) payload = payload.subarray(tenant.keyPrefix.length);
  }
  const shown = names.map((name) => Buffer.from(toClientChannel(tenant, name), 'latin1'));
  return encodeCommand([type, ...shown, payload]);
}
