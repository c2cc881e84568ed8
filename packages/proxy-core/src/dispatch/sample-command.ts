import { Buffer } from 'node:buffer';
import {
  argumentIs,
  COMMAND_FAMILY,
  COMMAND_ID,
  FAMILY,
  getArgViews,
  locateKeys,
  lookupCommand,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { findDiscoveredCommand, getDiscoveryName } from '../forwarding/discovered-lookup.ts';
import { findDiscoveredKeys } from '../protocol/discovered-command.ts';
import type { Client, ProxyContext } from '../request/proxy-context.ts';
import { getOwnServers } from '../routing/routing-table.ts';
import { isAllowed } from './gate.ts';

/** Of more keys or wrapped commands than this, only a sample is recorded, so that a huge command causes no stall. */
const PARTS_MAX = 64;

/**
 * Records a sampled command, after it has been dispatched. A key counts only on the proxy whose own server has it, so
 * a command that is redirected or forwarded to another proxy counts once. Denied commands do not count.
 */
export function sampleCommand(client: Client, bytes: Buffer, start: number, end: number): void {
  const { sampler, loop } = client.context;
  const weight = sampler.takeSample(loop.nowMs);
  if (weight > 0) recordCommand(client, bytes.subarray(start, end), weight, true);
}

function recordCommand(client: Client, command: Buffer, weight: number, mayUnwrap: boolean): void {
  const { secondScanner: scanner, keys } = client.context;
  // An inline command is dispatched again as a RESP array.
  if (scanner.scan(command, 0, command.length) < 0 || scanner.isInline || scanner.argc < 2) return;
  if (!isAllowed(client, scanner, command)) return;
  const id = resolveCommand(command, scanner);
  const getArg = (index: number): Buffer =>
    command.subarray(scanner.argStart[index], scanner.argEnd[index]);
  if (id === COMMAND_ID.UMFORWARD && mayUnwrap && scanner.argc > 3) {
    recordCommand(client, encodeCommand(getArgViews(scanner, command).slice(2)), weight, false);
  } else if (id === COMMAND_ID.UMCTL && mayUnwrap) {
    if (!argumentIs('TRANSACTION', command, scanner, 1)) return;
    const { parts, stride } = pickParts(scanner.argc - 2, (i) => getArg(i + 2));
    for (const part of parts) recordCommand(client, part, weight * stride, false);
  } else {
    const count = locateAnyKeys(client.context, id, command);
    const { parts, stride } = pickParts(count, (i) => getArg(keys.indexes[i]!));
    for (const key of parts) recordKey(client, key, weight * stride);
  }
}

function recordKey({ context, session }: Client, key: Buffer, weight: number): void {
  const { table, owners, sampler } = context;
  const { keyPrefix } = session;
  const stored = keyPrefix === '' ? key : Buffer.concat([Buffer.from(keyPrefix), key]);
  const slot = keySlot(stored, 0, stored.length);
  const server = table.localNodes[table.slots[slot]!];
  if (server !== undefined && getOwnServers(owners).includes(server)) {
    sampler.slotAccesses[slot]! += weight;
  }
}

/** Picks every `stride`-th of `count` parts, from a random start. */
function pickParts(
  count: number,
  getPart: (index: number) => Buffer,
): { readonly parts: readonly Buffer[]; readonly stride: number } {
  const stride = Math.max(1, Math.ceil(count / PARTS_MAX));
  const parts: Buffer[] = [];
  for (let i = Math.floor(Math.random() * stride); i < count; i += stride) parts.push(getPart(i));
  return { parts, stride };
}

/** Fills `context.keys` for the command in `context.secondScanner`. Returns their number, or at most 0 for none. */
function locateAnyKeys(context: ProxyContext, id: number, command: Buffer): number {
  const { secondScanner: scanner, keys } = context;
  if (id >= 0)
    return COMMAND_FAMILY[id] === FAMILY.KEYS ? locateKeys(id, command, scanner, keys) : 0;
  const container = lookupCommand(command, scanner.argStart[0]!, scanner.argEnd[0]!);
  const name = getDiscoveryName(scanner, command, container);
  const discovered = name === null ? null : findDiscoveredCommand(context, name, scanner, command);
  return discovered ? findDiscoveredKeys(discovered, command, scanner, keys) : 0;
}
