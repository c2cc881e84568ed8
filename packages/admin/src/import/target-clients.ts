import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import type { NodeAddress } from '@undermoon/cluster-meta';
import { keySlot } from '@undermoon/slots';

import { ImportClient } from './import-client.ts';
import type { ImportTarget } from './import-session.ts';
import { getSlotRanges } from './import-source.ts';

const KEY_SHOWN_MAX = 100;

/** Formats a key for a message. */
export function formatKey(key: Buffer): string {
  return key.toString('utf8', 0, KEY_SHOWN_MAX);
}

/** Where the target stores a key. */
interface KeyLocation {
  readonly address: NodeAddress;
  readonly client: ImportClient;
  /** The key with the prefix of its database. */
  readonly key: Buffer;
}

/** Connections to all masters of the target. */
export class TargetClients {
  readonly all: readonly ImportClient[];
  readonly #prefixes: ReadonlyMap<number, string>;
  readonly #bySlot: Omit<KeyLocation, 'key'>[] = [];

  constructor({ nodes, access }: ImportTarget, prefixes: ReadonlyMap<number, string>) {
    this.#prefixes = prefixes;
    this.all = nodes.map((node) => {
      const owner = { address: node.address, client: new ImportClient(node.address, access) };
      for (const [start, end] of getSlotRanges(node))
        for (let slot = start; slot <= end; slot++) this.#bySlot[slot] = owner;
      return owner.client;
    });
  }

  locate(database: number, sourceKey: Buffer): KeyLocation {
    const prefix = this.#prefixes.get(database);
    assert(prefix !== undefined);
    const key = Buffer.concat([Buffer.from(prefix, 'latin1'), sourceKey]);
    const owner = this.#bySlot[keySlot(key, 0, key.length)];
    assert(owner !== undefined);
    return { ...owner, key };
  }

  close(): void {
    for (const client of this.all) client.close();
  }
}
