import { normalizeRanges } from '@undermoon/slots';
import {
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type SetCluster,
  type SetRepl,
  type TaggedSlots,
} from '../src/index.ts';
import { MIGRATION_FIELDS } from '../src/cluster-config-fields.ts';
import type { AddressSlots } from '../src/umctl/commands.ts';

/** Lists the invariants that a parsed SETCLUSTER violates. */
export function checkSetCluster(command: SetCluster): string[] {
  const violations: string[] = [];
  if (parseEpoch(command.epoch) === null) violations.push('epoch');
  if (!isNameOrNull(command.clusterName)) violations.push('name');
  for (const [section, list] of Object.entries({ local: command.local, peers: command.peers })) {
    violations.push(...checkAddressSlots(list).map((violation) => `${section}: ${violation}`));
  }
  for (const { name, getValue, withValue } of MIGRATION_FIELDS) {
    if (withValue(command.config, getValue(command.config)) === null) violations.push(name);
  }
  return violations;
}

/** Lists the invariants that a parsed SETREPL violates. */
export function checkSetRepl(command: SetRepl): string[] {
  const violations: string[] = [];
  if (parseEpoch(command.epoch) === null) violations.push('epoch');
  for (const { role, clusterName, nodeAddress, peers } of command.entries) {
    if (role !== 'master' && role !== 'replica') violations.push('role');
    if (!isNameOrNull(clusterName)) violations.push('name');
    const addresses = [
      nodeAddress,
      ...peers.flatMap((peer) => [peer.nodeAddress, peer.proxyAddress]),
    ];
    if (addresses.some((address) => parseNodeAddress(address) === null)) violations.push('address');
  }
  const nodes = new Set(command.entries.map(({ nodeAddress }) => nodeAddress));
  if (nodes.size !== command.entries.length) violations.push('a node twice');
  return violations;
}

function isNameOrNull(name: unknown): boolean {
  return name === null || parseClusterName(name) !== null;
}

function checkAddressSlots(list: readonly AddressSlots[]): string[] {
  const violations: string[] = [];
  if (new Set(list.map(({ address }) => address)).size !== list.length)
    violations.push('an address twice');
  for (const { address, slots } of list) {
    if (parseNodeAddress(address) === null) violations.push('address');
    if (slots.length === 0) violations.push('no slots');
    violations.push(...slots.flatMap(checkTaggedSlots));
  }
  return violations;
}

function checkTaggedSlots({ ranges, tag }: TaggedSlots): string[] {
  const violations: string[] = [];
  if (JSON.stringify(normalizeRanges(ranges)) !== JSON.stringify(ranges)) violations.push('ranges');
  if (tag.kind === 'none') return violations;
  const { epoch, ...addresses } = tag.meta;
  if (parseEpoch(epoch) === null) violations.push('tag epoch');
  if (Object.values(addresses).some((address) => parseNodeAddress(address) === null)) {
    violations.push('tag address');
  }
  return violations;
}
