import type { Buffer } from 'node:buffer';

import type { NodeMeta } from '@undermoon/cluster-meta';
import type { ClientKey } from '@undermoon/migration';
import { encodeCommand, getReplyText } from '@undermoon/resp';
import type { ControlResult } from '@undermoon/resp/node';
import { requireDefined } from '@undermoon/runtime';

import { splitCommands } from '../transactions/records.ts';
import type { ImportClient } from './import-client.ts';
import { WriteEncoder, type EncoderOptions } from './write-encoder.ts';

/** A command that has written nothing. */
interface Refusal {
  readonly command: Buffer;
  readonly result: ControlResult;
  readonly database: number;
}

type ErrorHandler = (key: ClientKey, error: string) => void;

/** The replicas may catch up after this many bytes. One that fell too far behind would need a full sync. */
const UNREPLICATED_BYTES_MAX = 16 * 1024 * 1024;
const REPLICA_WAIT_MS = 1000;
/** What RESTORE replies where SET NX replies null. */
const KEY_EXISTS = 'BUSYKEY Target key name already exists.';

/** Collects the writes for one master, sends them with one write, and accounts for each key. */
export class RestorePipeline {
  readonly client: ImportClient;
  readonly writes: WriteEncoder;
  readonly #options: EncoderOptions;
  readonly #replicaCount: number;
  #unreplicatedBytes = 0;

  constructor(node: NodeMeta, client: ImportClient, options: EncoderOptions) {
    this.client = client;
    this.writes = new WriteEncoder(options);
    this.#options = options;
    this.#replicaCount = options.mode === 'try' ? 0 : (node.sync?.inSync.length ?? 0);
  }

  /**
   * Sends the added commands. More can be added and sent while they are in flight.
   * @returns The number of keys that were written. `onError` is called for the others.
   */
  async flush(onError: ErrorHandler): Promise<number> {
    const { bytes, ends, databases, keyCounts } = this.writes.take();
    if (ends.length === 0) return 0;
    let count = 0;
    const refusals: Refusal[] = [];
    (await this.client.tryCallAll(bytes, ends)).forEach((result, i) => {
      if (isWritten(result)) return void (count += keyCounts[i] ?? 0);
      const command = bytes.subarray(ends[i - 1] ?? 0, ends[i]);
      refusals.push({ command, result, database: requireDefined(databases[i]) });
    });
    if (refusals.length > 0) count += await this.#handleRefusals(refusals, onError);
    this.#unreplicatedBytes += bytes.length;
    if (this.#unreplicatedBytes > UNREPLICATED_BYTES_MAX) await this.#waitForReplicas();
    return count;
  }

  /** One key is enough to refuse a batch, so its keys are sent again one by one. Returns how many that writes. */
  async #handleRefusals(refusals: readonly Refusal[], onError: ErrorHandler): Promise<number> {
    const { mode, scratchPrefix } = this.#options;
    const report = (database: number, name: Buffer | undefined, result: ControlResult): void => {
      const key = requireDefined(name).toString('latin1', scratchPrefix.length);
      onError({ database, key }, describeRefusal(result));
    };
    const retries: { database: number; key: Buffer; command: Uint8Array }[] = [];
    for (const { command, result, database } of refusals) {
      const [name, ...args] = splitCommands(command)?.[0] ?? [];
      if (!String(name).startsWith('MSET')) {
        report(database, args[0], result);
        continue;
      }
      for (let i = 0; i < args.length; i += 2) {
        const [key, value] = [requireDefined(args[i]), requireDefined(args[i + 1])];
        const set = encodeCommand(
          mode === 'replace' ? ['SET', key, value] : ['SET', key, value, 'NX'],
        );
        retries.push({ database, key, command: set });
      }
    }
    if (retries.length === 0) return 0;
    const results = await this.client.tryCallEach(retries.map(({ command }) => command));
    for (const [i, { database, key }] of retries.entries()) {
      const result = requireDefined(results[i]);
      if (!isWritten(result)) report(database, key, result);
    }
    return results.filter(isWritten).length;
  }

  /** Gives the replicas time to catch up. One that does not only slows the import. */
  async #waitForReplicas(): Promise<void> {
    this.#unreplicatedBytes = 0;
    if (this.#replicaCount === 0) return;
    await this.client.tryCall('WAIT', `${this.#replicaCount}`, `${REPLICA_WAIT_MS}`);
  }
}

function isWritten(result: ControlResult): boolean {
  if (!result.ok) return false;
  const text = getReplyText(result.value);
  return text === 'OK' || text === '1';
}

function describeRefusal(result: ControlResult): string {
  if (!result.ok) return result.message;
  return result.value.type === 'null' ? KEY_EXISTS : 'an unexpected reply';
}
