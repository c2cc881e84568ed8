// Stores the records of several transactions on a local master, with one script.
import { formatTransactionKey } from '@undermoon/migration/internal';
import type { ConnectionGate } from '../../backend/connection-gate.ts';
import { hashKeys } from '../../event-loop/key-marks.ts';
import { PREPARE, type RecordOptions } from '../../protocol/commit-scripts.ts';
import { errorReply, getBulkPayload } from '../../protocol/replies.ts';
import { failWith, type Part, type Response, type Writable } from './messages.ts';
import { startsWithMset } from './run-parts.ts';
import { call, encodeInfo, encodeScript, type Server } from './server-calls.ts';

const NO_KEYS: readonly string[] = [];

export interface PartToPrepare {
  readonly part: Part;
  readonly body: Buffer;
  readonly options: Writable<RecordOptions>;
}

/** See `ShardStore.prepare`. A script that has lifted the memory limit has done so for all, so they must agree on that. */
export async function prepareParts(
  server: Server,
  parts: readonly PartToPrepare[],
): Promise<readonly Response[]> {
  const names: string[] = [];
  const args: (string | number | Buffer)[] = [];
  for (const { part, body, options } of parts) {
    const keys = part.readsKeys === true ? part.keys : NO_KEYS;
    names.push(formatTransactionKey(part));
    for (const key of keys) names.push(key);
    options.promisesMset = startsWithMset(body) || undefined;
    options.found = listFound(part, keys);
    args.push(JSON.stringify(options), keys.length, encodeInfo(part), body);
  }
  const { gate } = server.group;
  if (gate?.notices.hasReaders === true) await announce(gate, parts);
  const reply = await call(server, encodeScript(PREPARE, names, args));
  if (!Buffer.isBuffer(reply)) return parts.map(() => reply);
  const json = getBulkPayload(reply).toString('latin1');
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the script returns these
  const [atMs, responses] = JSON.parse(json) as [number, (Response | true)[]];
  const prepared: Response = { status: 'prepared', atMs };
  return responses.map((response) => {
    if (response === true) return prepared;
    const { status, error } = response;
    return error === undefined ? response : failWith(status, errorReply(error));
  });
}

/** A transaction is committed before its parts run, so local reads must know of their locks (notice-locks). */
function announce(
  { notices, unconfirmed: { marks } }: ConnectionGate,
  parts: readonly PartToPrepare[],
): Promise<void> {
  const hashes = parts.flatMap(({ part }) =>
    part.isWholeShard === true ? marks.everyKey : hashKeys(marks, part.keys),
  );
  return new Promise((resolve) => notices.announce(hashes, resolve));
}

function listFound({ found }: Part, keys: readonly string[]): number[] | undefined {
  if (found === undefined) return undefined;
  const lent = new Set(found);
  return keys.flatMap((key, i) => (lent.has(key) ? i + 2 : []));
}
