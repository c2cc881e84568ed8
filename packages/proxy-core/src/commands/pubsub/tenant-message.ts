import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { getBulkPayload, splitElements } from '../../protocol/replies.ts';
import { type Tenant, toClientChannel } from '../../protocol/tenant.ts';
import { isKeyspaceChannel } from './pubsub-scope.ts';

/**
 * Removes a tenant's prefix from a RESP2 message frame.
 * @returns `null` unless the message was published on one of its channels.
 */
export function toTenantMessage(frame: Buffer, tenant: Tenant): Buffer | null {
  const [type = '', ...elements] = splitElements(frame).map(getBulkPayload);
  const payload = elements.pop() ?? Buffer.alloc(0);
  const names = elements.map((name) => name.toString('latin1'));
  const channel = names.at(-1) ?? '';
  if (!channel.startsWith(tenant.channelPrefix)) return null;
  // Tenants that share their channels must not forge notifications about each other's keys.
  if (isKeyspaceChannel(toClientChannel(tenant, channel))) return null;
  const shown = names.map((name) => Buffer.from(toClientChannel(tenant, name), 'latin1'));
  return encodeCommand([type, ...shown, payload]);
}
