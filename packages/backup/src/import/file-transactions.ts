// Resolves the transactions across shards that were unfinished when a cluster's servers wrote their files.
import type { Buffer } from 'node:buffer';

import { throwIfAborted } from '@undermoon/admin/internal';
import type { ClientKey, DumpedValue, LeftOut, ResolvedKey } from '@undermoon/migration';
import {
  createLeftOut,
  decideTransaction,
  formatTransactionKey,
  quoteKey,
  type TransactionInfo,
  type TransactionState,
} from '@undermoon/migration/internal';
import { nameSome } from '@undermoon/runtime';

import { BackupError } from '../errors.ts';
import { withScratchServer, type ScratchServer } from '../replay/scratch-server.ts';
import {
  joinCommands,
  listOthers,
  splitCommands,
  type TransactionRecord,
} from '../transactions/records.ts';
import { namesTime } from '../transactions/run-part.ts';
import type { FileKey } from './file-key.ts';
import type { DatabaseMap } from './import-options.ts';
import { copyValue, visitFile, type CheckedFile } from './rdb-files.ts';
import { formatId } from './rdb-loader.ts';
import { toKeyBytes } from './source-moves.ts';

interface ResolveOptions {
  readonly databases?: DatabaseMap | undefined;
  readonly onWarning?: ((message: string) => void) | undefined;
  readonly signal: AbortSignal;
}

/** A prepared participant that commits. */
interface Part {
  readonly info: TransactionInfo;
  readonly commands: Buffer;
}

/** These can use keys that they do not name, so they need the whole shard. */
const UNCONFINED_COMMAND = /^(?:EVAL|FCALL|SORT$|SELECT$|MOVE$)/i;
const NAMED_MAX = 10;
const UNFINISHED = 'its transaction across shards was unfinished, and';
const UNDECIDED = `${UNFINISHED} the file of another shard is missing or newer`;
const NEEDS_SHARD = `${UNFINISHED} may use other keys. Start the cluster on these files, and import from it`;

/**
 * Returns the files with the result of each prepared part that commits, and with the keys of those that cannot be
 * decided or run in `leftOut`.
 * @throws AdminError IMPORT or INTERRUPTED
 */
export async function resolveFileTransactions(
  files: readonly CheckedFile[],
  options: ResolveOptions,
): Promise<CheckedFile[]> {
  const { databases, onWarning } = options;
  const records = new Map(files.flatMap((file) => [...file.records]));
  const result: CheckedFile[] = [];
  for (const file of files) {
    // A shard that saved later may have committed, and deleted its record.
    const isNewest = files.length > 1 && files.every(({ savedAt }) => savedAt <= file.savedAt);
    const parts: Part[] = [];
    const leftOut = [...file.leftOut];
    for (const record of file.records.values()) {
      if (record === null || record.part === null) continue;
      const { info } = record;
      if (databases !== undefined && !(info.database in databases)) continue;
      const commands = decide(record, records, isNewest ? 'refused' : null);
      if (commands === 'abort') onWarning?.(`rolled back ${describe(info)}`);
      else if (commands === null) leftOut.push(...leaveOut(info, UNDECIDED));
      else if (isUnconfined(commands)) leftOut.push(...leaveOut(info, NEEDS_SHARD));
      else if (commands.length > 0) parts.push({ info, commands });
    }
    result.push(await complete({ ...file, leftOut }, parts, options));
  }
  if (records.size > 0 && new Set(files.map(({ savedAt }) => savedAt)).size > 1)
    onWarning?.(
      'the files were saved at different times while clients ran transactions across shards. Those in between can be half applied. For one point in time, use "undermoon backup export"',
    );
  return result;
}

/**
 * Returns the commands with which a prepared participant commits, or `null` if the records do not show its outcome.
 * @param absent The state of a participant without a record.
 */
function decide(
  record: TransactionRecord,
  records: CheckedFile['records'],
  absent: TransactionState | null,
): Buffer | 'abort' | null {
  const { id, home } = record.info;
  const find = (slot: number): TransactionRecord | null | undefined =>
    records.get(formatTransactionKey({ id, slot }));
  const states = listOthers(record.info).map((slot): TransactionState | null => {
    const other = find(slot);
    if (other === undefined) return absent;
    if (other === null) return 'refused';
    return other.part === null ? 'committed' : 'prepared';
  });
  const decision = decideTransaction(states);
  if (decision !== 'commit') return decision;
  return joinCommands(record, (home === null ? null : find(home)) ?? undefined);
}

function isUnconfined(commands: Buffer): boolean {
  return splitCommands(commands)?.some(([name]) => UNCONFINED_COMMAND.test(String(name))) ?? true;
}

/** Runs the parts on a scratch server that has only their keys. */
async function complete(
  file: CheckedFile,
  parts: readonly Part[],
  { signal, onWarning }: ResolveOptions,
): Promise<CheckedFile> {
  if (parts.length === 0) return file;
  const ids = new Set(parts.flatMap(({ info }) => listKeys(info).map(formatId)));
  const values = new Map<string, DumpedValue>();
  const onKey = (item: FileKey): void => {
    if (ids.has(formatId(item))) values.set(formatId(item), copyValue(item));
  };
  await visitFile(file.path, signal, { onKey });
  const resolved: ResolvedKey[] = [];
  try {
    await withScratchServer([], {}, signal, async (server) => {
      for (const part of parts) resolved.push(...(await run(server, part, values, file)));
    });
  } catch (error) {
    throwIfAborted(signal);
    if (!(error instanceof BackupError)) throw error;
    const reason = `${UNFINISHED} cannot be completed: ${error.message.split('. ')[0]}`;
    const leftOut = parts.flatMap(({ info }) => leaveOut(info, reason));
    return { ...file, leftOut: [...file.leftOut, ...leftOut] };
  }
  for (const { info } of parts) onWarning?.(`completed ${describe(info)}`);
  return {
    ...file,
    resolved,
    databases: new Set([...file.databases, ...resolved.map(({ database }) => database)]),
    includes: (key: FileKey) => file.includes(key) && !ids.has(formatId(key)),
  };
}

/** Returns the keys of a part afterwards. All expiry times are shifted meanwhile, as if the file had just been saved. */
async function run(
  server: ScratchServer,
  { info, commands }: Part,
  values: ReadonlyMap<string, DumpedValue>,
  { path: origin, savedAt }: CheckedFile,
): Promise<ResolvedKey[]> {
  const lateByMs = Date.now() - savedAt || 0;
  await server.call('FLUSHALL', 'SYNC');
  for (const key of listKeys(info)) {
    const value = values.get(formatId(key));
    if (value === undefined) continue;
    const time = `${value.expiresAt === -1 ? 0 : value.expiresAt + lateByMs}`;
    await server.callInteger('RESTORE', toKeyBytes(key.key), time, value.payload, 'ABSTTL');
  }
  await server.transact(splitCommands(commands) ?? []);
  const keys: ResolvedKey[] = [];
  for (const key of listKeys(info)) {
    const [payload] = await server.callList('DUMP', toKeyBytes(key.key));
    const time = (await server.callInteger('PEXPIRETIME', toKeyBytes(key.key))) ?? -2;
    if (payload === undefined || time === -2) continue;
    const expiresAt = time === -1 || namesTime(commands, time) ? time : time - lateByMs;
    keys.push({ ...key, origin, payload, expiresAt });
  }
  return keys;
}

function listKeys({ database, keys }: TransactionInfo): ClientKey[] {
  return [...new Set(keys)].map((key) => ({ database, key }));
}

function leaveOut(info: TransactionInfo, reason: string): LeftOut[] {
  return listKeys(info).map((key) => createLeftOut(key, reason, 'EXEC'));
}

function describe({ keys }: TransactionInfo): string {
  return `an unfinished transaction across shards on ${nameSome(keys.map(quoteKey), NAMED_MAX)}`;
}
