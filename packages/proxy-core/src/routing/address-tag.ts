// Connections, subscriptions and watched keys belong to an address in the routing table. A tag, as in `host#2:6379`,
// makes the same host and port count as another server, so that all of them are replaced as in any other failover.
import assert from 'node:assert';
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';

/** Within the brackets of an IPv6 address, the tag has the form of a zone. */
const TAG = /(?:#|%?--tag-)(\d+|replica)(?=\]?:\d+$)/;

/** @param tag Counts the servers that an upstream address has led to, or marks the connections for replica reads. */
export function addTag(address: NodeAddress, tag: number | 'replica'): NodeAddress {
  const zone = address.includes('%') ? '--tag-' : '%--tag-';
  return toAddress(address.replace(/\]?:\d+$/, `${address.startsWith('[') ? zone : '#'}${tag}$&`));
}

/** Returns the address to connect to, and to show to users. */
export function removeTag(address: NodeAddress): NodeAddress {
  return TAG.test(address) ? toAddress(address.replace(TAG, '')) : address;
}

/** Returns the tag of an address, if it has one. */
export function getTag(address: NodeAddress): string | undefined {
  return TAG.exec(address)?.[1];
}

function toAddress(text: string): NodeAddress {
  const address = parseNodeAddress(text);
  assert(address !== null);
  return address;
}
