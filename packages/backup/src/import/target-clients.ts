import assert from 'node:assert/strict';
import type { Buffer } from 'node:buffer';
import type { NodeAccess } from '@undermoon/admin';

import type { NodeMeta } from '@undermoon/cluster-meta';
import { hasSlot, SLOT_COUNT, type KeyPlacement } from '@undermoon/slots';
import { getDatabaseSlot, listDatabasesInSlots, toServerDatabase } from '@undermoon/slots/internal';
import { parseInfo } from '@undermoon/resp';

import { ImportClient, type Writer } from './import-client.ts';
import type { DatabaseMap } from './import-options.ts';
import { getSlotRanges } from './import-source.ts';

const KEY_SHOWN_MAX = 100;

/** Formats a key for a message. */
export function formatKey(key: Buffer): string {
  return key.toString('utf8', 0, KEY_SHOWN_MAX);
}

/** Where an import writes. */
export interface TargetServers {
  /** The cluster's masters when the import started. */
  readonly nodes: readonly NodeMeta[];
  /** The slots of its keys at that time. */
  readonly placement: KeyPlacement;
  readonly access: NodeAccess;
  /** Its database for each selected one of the source. Default: all are imported, and keep their numbers. */
  readonly databases?: DatabaseMap | undefined;
  /** Default: other writers are not excluded. */
  readonly lease?: Writer;
}

/** Returns the database of the cluster that a database of the source is imported into. */
export function getTargetDatabase({ databases }: TargetServers, database: number): number {
  return databases?.[database] ?? database;
}

/** Lists the masters that store a database of the cluster: all of them for database 0, and otherwise one. */
export function listOwners({ nodes }: TargetServers, database: number): readonly NodeMeta[] {
  return nodes.filter(
    (node) => database === 0 || hasSlot(getSlotRanges(node), getDatabaseSlot(database)),
  );
}

/** Connections to the masters of the target, one for each of their databases. All numbers are the cluster's. */
export class TargetClients {
  readonly #target: TargetServers;
  readonly #clients: (readonly ImportClient[])[] = [];
  /** The index of each slot's master. */
  readonly #owners = new Uint16Array(SLOT_COUNT);

  constructor(target: TargetServers) {
    this.#target = target;
    for (const [index, node] of target.nodes.entries())
      for (const [start, end] of getSlotRanges(node)) this.#owners.fill(index, start, end + 1);
  }

  /** Returns a client for each master of `listOwners`. */
  list(database: number): readonly ImportClient[] {
    const { access, lease } = this.#target;
    return (this.#clients[database] ??= listOwners(this.#target, database).map(
      ({ address }) => new ImportClient(address, access, toServerDatabase(database), lease),
    ));
  }

  locate(database: number, key: Buffer): ImportClient {
    const index = database === 0 ? this.#owners[this.#target.placement.getKeySlot(key)] : 0;
    const client = this.list(database)[index ?? 0];
    assert(client !== undefined);
    return client;
  }

  /** Lists database 0 and the others that have keys. A master's leftovers from a migration do not count. */
  async listDatabases(): Promise<readonly number[]> {
    const lists = this.list(0).map(async (client, index) => {
      const info = parseInfo(await client.callText('INFO', 'keyspace'));
      return listDatabasesInSlots(info, (slot) => this.#owners[slot] === index);
    });
    return [0, ...(await Promise.all(lists)).flat()];
  }

  close(): void {
    for (const client of this.#clients.flat()) client.close();
  }
}
