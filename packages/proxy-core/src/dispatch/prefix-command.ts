// Rewrites the commands of tenants. `protocol/namespaced-reply.ts` removes the prefix from replies.

import { Buffer } from 'node:buffer';
import {
  argumentIs,
  getArgViews,
  COMMAND_FAMILY,
  COMMAND_ID,
  type CommandFrame,
  FAMILY,
  isArityOk,
  type KeyPositions,
  locateKeys,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { SUBSCRIPTIONS } from '../commands/pubsub/pubsub-commands.ts';
import { type DiscoveredCommand, findDiscoveredKeys } from '../protocol/discovered-command.ts';
import { type Block, type BlockPool, LINE_BYTES_MAX } from '../protocol/block-pool.ts';
import type { Span } from '../request/client.ts';
import type { Tenant } from '../protocol/tenant.ts';

const BULK_MARKER = 0x24;

/** Checks whether `prefixKeys` is enough for a command, because it has no patterns or channels. */
export function hasOnlyPlainKeys(id: number): boolean {
  const hasPatterns = id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO;
  return COMMAND_FAMILY[id] === FAMILY.KEYS && !hasPatterns;
}

/** Copies a command, with the prefix in front of each of its `keys`, which must be in ascending order. */
export function prefixKeys(
  { bytes, start, end }: Span,
  { argStart, argEnd }: CommandFrame,
  keys: KeyPositions,
  prefix: Buffer,
  pool: BlockPool,
): Block {
  const out = pool.acquire(end - start + keys.count * (prefix.length + LINE_BYTES_MAX));
  let copied = start;
  for (let i = 0; i < keys.count; i++) {
    const index = keys.indexes[i] ?? 0;
    // Copy up to the key's length line, and write a new length and the prefix. The key follows with the next copy.
    const headerStart = (argEnd[index - 1] ?? 0) + 2;
    if (headerStart < copied) throw new RangeError('the keys of the command are out of order');
    out.append(bytes, copied, headerStart);
    copied = argStart[index] ?? 0;
    out.appendLine(BULK_MARKER, prefix.length + (argEnd[index] ?? 0) - copied);
    out.append(prefix, 0, prefix.length);
  }
  out.append(bytes, copied, end);
  return out;
}

/** Adds a tenant's prefixes to the keys, channels and patterns of a command. Returns `null` if no change is needed. */
export function prefixCommand(
  id: number,
  bytes: Buffer,
  frame: CommandFrame,
  tenant: Tenant,
  keys: KeyPositions,
): Buffer | null {
  const prefix = tenant.keyPrefix;
  if (COMMAND_FAMILY[id] === FAMILY.CHANNELS) {
    return prefixChannels(id, getArgViews(frame, bytes), tenant);
  }
  if (id === COMMAND_ID.SCAN) return prefixScan(bytes, frame, prefix);
  // The pattern of KEYS gets the prefix like a key.
  const isPattern = id === COMMAND_ID.KEYS && isArityOk(id, frame.argc);
  if (!isPattern && COMMAND_FAMILY[id] !== FAMILY.KEYS) return null;
  const keyCount = isPattern ? 1 : locateKeys(id, bytes, frame, keys);
  if (keyCount <= 0) return null;
  const indexes = isPattern ? [1] : [...keys.indexes.subarray(0, keyCount)];
  const args = getArgViews(frame, bytes);
  if (id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO) {
    const patterns = findOptionValues(['BY', 'GET'], ['STORE'], bytes, frame);
    // Patterns without '*' name no key; '#' stands for the element itself.
    for (const index of patterns) if (args[index]?.includes('*') === true) indexes.push(index);
  }
  for (const index of indexes) args[index] = withPrefix(prefix, args[index]);
  return encodeCommand(args);
}

/**
 * Checks whether a discovered command uses only the keys that its key specifications find. A module can use any key,
 * and a keyword that precedes keys can also be the value of an option.
 */
export function canPrefix({ flags, specs }: DiscoveredCommand): boolean {
  if (flags.has('module') || specs === null || specs.length === 0) return false;
  // Keys must start at a fixed index. `not_key` marks an argument that is only routed like a key.
  return specs.every((spec) => spec.begin.type === 'index' && !spec.flags.includes('not_key'));
}

/**
 * Adds the prefix to the keys of a discovered command that passes `canPrefix`.
 * @returns `null` if the arguments name no keys, for example because their number is invalid.
 */
export function prefixDiscoveredCommand(
  command: DiscoveredCommand,
  bytes: Buffer,
  frame: CommandFrame,
  prefix: string,
  keys: KeyPositions,
): Buffer | null {
  if (findDiscoveredKeys(command, bytes, frame, keys) <= 0) return null;
  const args = getArgViews(frame, bytes);
  for (const index of new Set(keys.indexes.subarray(0, keys.count))) {
    args[index] = withPrefix(prefix, args[index]);
  }
  return encodeCommand(args);
}

/** Prefixes all arguments of SUBSCRIBE and its variants, or only the first one of PUBLISH and SPUBLISH. */
function prefixChannels(id: number, args: readonly Buffer[], tenant: Tenant): Buffer {
  const last = SUBSCRIPTIONS.has(id) ? args.length : 1;
  return encodeCommand(
    args.map((arg, i) => (i > 0 && i <= last ? withPrefix(tenant.channelPrefix, arg) : arg)),
  );
}

/** Restricts SCAN to the keys of one tenant. */
function prefixScan(bytes: Buffer, frame: CommandFrame, prefix: string): Buffer | null {
  if (!isArityOk(COMMAND_ID.SCAN, frame.argc)) return null;
  const args = getArgViews(frame, bytes);
  const patterns = findOptionValues(['MATCH'], ['COUNT', 'TYPE'], bytes, frame);
  for (const index of patterns) args[index] = withPrefix(prefix, args[index]);
  // Add a MATCH for all of the tenant's keys. The client's own MATCH, now prefixed, comes later and so overrides it.
  return encodeCommand([...args.slice(0, 2), 'MATCH', `${prefix}*`, ...args.slice(2)]);
}

/**
 * Returns the argument indexes of the values of the options `names`. `others` lists the other options that take a
 * value.
 */
function findOptionValues(
  names: readonly string[],
  others: readonly string[],
  bytes: Buffer,
  frame: CommandFrame,
): number[] {
  const found: number[] = [];
  for (let i = 2; i + 1 < frame.argc; i++) {
    const isOneOf = (list: readonly string[]): boolean =>
      list.some((name) => argumentIs(name, bytes, frame, i));
    if (isOneOf(names)) found.push(++i);
    else if (isOneOf(others)) i++;
    else if (argumentIs('LIMIT', bytes, frame, i)) i += 2;
  }
  return found;
}

function withPrefix(prefix: string, arg: Buffer = Buffer.alloc(0)): Buffer {
  return Buffer.concat([Buffer.from(prefix), arg]);
}
