import type { Outcome } from '@undermoon/runtime';
import { formatRanges, parseRanges } from '@undermoon/slots';
import { clusterConfigFields } from '../cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import { MEMBER_STATES, type ListedMember, type ListedReplica } from '../cluster.ts';
import { JsonFieldError } from '../json/form.ts';
import {
  readSetClusterJson,
  setClusterToJson,
  type SetClusterPayload,
} from '../json/set-cluster.ts';
import { encodeUserSet, parseUserSet } from '../json/users.ts';
import { quote } from '../quote.ts';
import { parseConfigFields } from '../stored-config.ts';
import { pushAddressSlots, readAddressSlots, type AddressSection } from './address-slots.ts';
import type { SetCluster } from './commands.ts';
import { compressJson, decompressJson } from './compress.ts';
import { encodeFlags, parseFlags } from './flags.ts';
import { DEFAULT_UMCTL_LIMITS, type UmctlLimits } from './limits.ts';
import {
  catchArgsError,
  toArgsError,
  within,
  ArgCursor,
  ArgsError,
  type UmctlErrorCode,
} from './arg-cursor.ts';

const VERSION = 'v2';

/**
 * Encodes the arguments after `UMCTL SETCLUSTER`. An address without slots is omitted from the uncompressed form
 * and kept as an empty list in the compressed form; receivers must treat both alike.
 */
export function encodeSetCluster(
  command: SetCluster,
  options: { readonly compress: boolean },
): string[] {
  const { force, recipient, bootId } = command;
  const { compress } = options;
  const args = [
    VERSION,
    String(command.epoch),
    encodeFlags({ force, compress, recipient, bootId }),
  ];
  if (compress) {
    args.push(compressJson(setClusterToJson(command)));
    return args;
  }
  args.push(command.clusterName ?? '');
  pushAddressSlots(args, command.local);
  if (command.peers.some(({ slots }) => slots.length > 0)) {
    args.push('PEER');
    pushAddressSlots(args, command.peers);
  }
  pushListedReplicas(args, command.replicas);
  if (command.members !== undefined) args.push('MEMBERS');
  for (const { address, zone = '', state = '' } of command.members ?? [])
    args.push(address, zone, state);
  if (command.users !== undefined) args.push('USERS', encodeUserSet(command.users));
  args.push('CONFIG');
  for (const [field, value] of clusterConfigFields(command.config)) args.push(field, value);
  return args;
}

/**
 * Parses the arguments after `UMCTL SETCLUSTER`, decoded as UTF-8. Ranges are normalized and addresses without
 * slots are dropped, so both encodings give the same result. Unknown CONFIG fields, and invalid ones
 * that cannot put data at risk, only set `configWarning`. Any other error fails with a message that names its location.
 */
export function parseSetCluster(
  args: readonly string[],
  limits: Partial<UmctlLimits> = {},
): Outcome<SetCluster, UmctlErrorCode> {
  const { argsMax, inflatedBytesMax, nodesMax } = { ...DEFAULT_UMCTL_LIMITS, ...limits };
  return catchArgsError(() => {
    const cursor = new ArgCursor(args, argsMax);
    const version = cursor.required('version');
    if (version !== VERSION) {
      throw new ArgsError(`version ${quote(version)}: not ${VERSION}`, 'InvalidVersion');
    }
    const epoch = cursor.epoch();
    const { force, compress, recipient, bootId } = parseFlags(cursor.required('flags'));
    const payload = compress
      ? readCompressed(cursor, inflatedBytesMax, nodesMax)
      : readUncompressed(cursor, nodesMax);
    return { epoch, force, recipient, bootId, ...payload };
  });
}

/** Arguments after the payload are ignored, as in undermoon 0.6.2. */
function readCompressed(
  cursor: ArgCursor,
  inflatedBytesMax: number,
  nodesMax: number,
): SetClusterPayload {
  const json = decompressJson(cursor.required('payload'), inflatedBytesMax);
  try {
    return readSetClusterJson(json, nodesMax);
  } catch (error) {
    throw error instanceof JsonFieldError ? toArgsError('', error) : error;
  }
}

function readUncompressed(cursor: ArgCursor, nodesMax: number): SetClusterPayload {
  const clusterName = cursor.clusterName();
  const section = { name: 'local', nodesMax, isEnd: isSectionKeyword };
  const local = readAddressSlots(cursor, section);
  let payload: SetClusterPayload = {
    clusterName,
    local,
    peers: [],
    replicas: null,
    config: DEFAULT_CLUSTER_CONFIG,
    configWarning: null,
  };
  // A section that is repeated replaces the earlier one.
  for (let part = cursor.next(); part !== undefined; part = cursor.next()) {
    if (/^peer$/i.test(part)) {
      payload = { ...payload, peers: readAddressSlots(cursor, { ...section, name: 'peer' }) };
    } else if (/^replica$/i.test(part)) {
      const replicas = readListedReplicas(cursor, { ...section, name: 'replica' });
      payload = { ...payload, replicas };
    } else if (/^members$/i.test(part)) {
      payload = { ...payload, members: readMembers(cursor, nodesMax) };
    } else if (/^users$/i.test(part)) {
      const users = parseUserSet(cursor.required('users'));
      if (!users.ok) throw new ArgsError(`users: ${users.message}`);
      payload = { ...payload, users: users.value };
    } else {
      payload = { ...payload, ...readConfig(cursor) };
    }
  }
  return payload;
}

/** Reads `<field> <value>` pairs up to the next section or the end. */
function readConfig(cursor: ArgCursor): Pick<SetCluster, 'config' | 'configWarning'> {
  const fields: [string, string][] = [];
  for (let arg = cursor.peek(); arg !== undefined && !isSectionKeyword(arg); arg = cursor.peek()) {
    cursor.next();
    const value = cursor.next();
    if (value === undefined) throw new ArgsError(`config: field ${quote(arg)} has no value`);
    fields.push([arg, value]);
  }
  const parsed = parseConfigFields(fields);
  if (!parsed.ok) throw toArgsError('config: ', parsed);
  return parsed.value;
}

/** Appends the REPLICA section. It is omitted for `null`, because undermoon 0.6.2 proxies do not support it. */
function pushListedReplicas(args: string[], replicas: readonly ListedReplica[] | null): void {
  if (replicas === null) return;
  args.push('REPLICA');
  for (const { master, address, shard } of replicas) {
    args.push(master, address);
    if (shard !== undefined) args.push('SHARD', shard.server, formatRanges(shard.slots));
  }
}

/** Reads `<master> <address> [SHARD <server> <ranges>]` entries up to the next section or the end. */
function readListedReplicas(
  cursor: ArgCursor,
  { name, nodesMax, isEnd }: AddressSection,
): readonly ListedReplica[] {
  const replicas: ListedReplica[] = [];
  for (let arg = cursor.peek(); arg !== undefined && !isEnd(arg); arg = cursor.peek()) {
    within(`${name}[${replicas.length}]`, () => {
      if (replicas.length >= nodesMax) throw new ArgsError(`more than ${nodesMax} replicas`);
      const replica = { master: cursor.address('master'), address: cursor.address('address') };
      const hasShard = cursor.peek()?.toUpperCase() === 'SHARD';
      replicas.push(hasShard ? { ...replica, shard: readListedShard(cursor) } : replica);
    });
  }
  return replicas;
}

function readListedShard(cursor: ArgCursor): ListedReplica['shard'] {
  cursor.next();
  const server = cursor.address('server');
  const text = cursor.required('slots');
  const slots = text === '' ? [] : parseRanges(text);
  if (slots === null) throw new ArgsError(`slots ${quote(text)}: not slot ranges`);
  return { server, slots };
}

/** Reads `<address> <zone> <state>` entries up to the next section or the end. An absent value is an empty string. */
function readMembers(cursor: ArgCursor, nodesMax: number): readonly ListedMember[] {
  const members: ListedMember[] = [];
  for (let arg = cursor.peek(); arg !== undefined && !isSectionKeyword(arg); arg = cursor.peek()) {
    if (members.length >= nodesMax) throw new ArgsError(`more than ${nodesMax} members`);
    const address = cursor.address('member');
    const zone = cursor.required('zone');
    const text = cursor.required('state');
    const state = MEMBER_STATES.find((each) => each === text);
    if (text !== '' && state === undefined)
      throw new ArgsError(
        `state ${quote(text)}: not one of ${MEMBER_STATES.join(', ')}`,
        'UnknownValue',
      );
    members.push({ address, ...(zone !== '' && { zone }), ...(state && { state }) });
  }
  return members;
}

function isSectionKeyword(arg: string): boolean {
  return /^(?:peer|replica|members|users|config)$/i.test(arg);
}
