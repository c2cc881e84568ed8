import type { Outcome } from '@undermoon/runtime';
import type { NodeAddress } from '../node-address.ts';
import type { Role } from '../node.ts';
import { quote } from '../quote.ts';
import type { ReplEntry, SetRepl } from './commands.ts';
import { encodeFlags, parseFlags } from './flags.ts';
import { DEFAULT_UMCTL_LIMITS, type UmctlLimits } from './limits.ts';
import { catchArgsError, within, ArgCursor, ArgsError, type UmctlErrorCode } from './arg-cursor.ts';

/** Encodes the arguments after `UMCTL SETREPL`, preserving the order of entries. */
export function encodeSetRepl(command: SetRepl): string[] {
  const { force, recipient } = command;
  const args = [String(command.epoch), encodeFlags({ force, recipient, compress: false })];
  for (const { role, clusterName, nodeAddress, peers } of command.entries) {
    args.push(role, clusterName ?? '', nodeAddress, String(peers.length));
    for (const peer of peers) args.push(peer.nodeAddress, peer.proxyAddress);
  }
  return args;
}

/**
 * Parses the arguments after `UMCTL SETREPL`, decoded as UTF-8. A node that is listed twice is an error, since it
 * can have only one role. Error messages name the entry.
 */
export function parseSetRepl(
  args: readonly string[],
  limits: Partial<Pick<UmctlLimits, 'argsMax' | 'nodesMax'>> = {},
): Outcome<SetRepl, UmctlErrorCode> {
  const { argsMax, nodesMax } = { ...DEFAULT_UMCTL_LIMITS, ...limits };
  return catchArgsError(() => {
    const cursor = new ArgCursor(args, argsMax);
    const epoch = cursor.epoch();
    const { force, recipient } = parseFlags(cursor.required('flags'));
    return { epoch, force, recipient, entries: readEntries(cursor, nodesMax) };
  });
}

function readEntries(cursor: ArgCursor, nodesMax: number): readonly ReplEntry[] {
  const entries = new Map<NodeAddress, ReplEntry>();
  let peersLeft = nodesMax;
  while (cursor.remaining > 0) {
    within(`entries[${entries.size}]`, () => {
      const entry = readEntry(cursor, peersLeft);
      const { nodeAddress, peers } = entry;
      if (entries.has(nodeAddress)) throw new ArgsError(`node ${nodeAddress} is listed twice`);
      entries.set(nodeAddress, entry);
      peersLeft -= peers.length;
    });
  }
  return [...entries.values()];
}

function readEntry(cursor: ArgCursor, peersMax: number): ReplEntry {
  const role = readRole(cursor);
  const clusterName = cursor.clusterName();
  const nodeAddress = cursor.address('node address');
  const count = cursor.count('peer count', 2);
  if (count > peersMax) throw new ArgsError(`peer count ${count}: over the limit`);
  const peers = Array.from({ length: count }, (_, i) => ({
    nodeAddress: cursor.address(`peers[${i}]: node address`),
    proxyAddress: cursor.address(`peers[${i}]: proxy address`),
  }));
  return { role, clusterName, nodeAddress, peers };
}

function readRole(cursor: ArgCursor): Role {
  const arg = cursor.required('role');
  if (/^master$/i.test(arg)) return 'master';
  if (/^replica$/i.test(arg)) return 'replica';
  throw new ArgsError(`role ${quote(arg)}: not master or replica`);
}
