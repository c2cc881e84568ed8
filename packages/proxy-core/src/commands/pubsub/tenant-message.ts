import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { getBulkPayload, splitElements } from '../../protocol/split-command.ts';
import { type Tenant, toClientChannel } from '../../protocol/tenant.ts';
import { isKeyspaceChannel } from './pubsub-scope.ts';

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
    // The hub has already dropped the events of the servers' other databases.
    const isKeyInPayload = channel.startsWith('__keyevent');
    const key = isKeyInPayload
      ? payload.toString('latin1')
      : channel.slice(channel.indexOf(':') + 1);
    if (!isKeyspaceChannel(channel) || !key.startsWith(tenant.keyPrefix)) return null;
    if (isKeyInPayload) payload = payload.subarray(tenant.keyPrefix.length);
  }
  const shown = names.map((name) => Buffer.from(toClientChannel(tenant, name), 'latin1'));
  return encodeCommand([type, ...shown, payload]);
}
