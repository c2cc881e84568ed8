// Reads the state of a master's bookkeeping database and its disk, on the control connection, which needs no permit.
import { randomBytes } from 'node:crypto';
import { BOOKKEEPING_KEYS, type NodeAddress, TRANSACTION_COUNTER } from '@undermoon/cluster-meta';
import { TRANSACTION_PREFIX, type TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand, parseInfo } from '@undermoon/resp';
import { requireDefined, sleep } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { CHECK_SERVER, UPDATE_RECORD } from '../../protocol/commit-scripts.ts';
import { getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { exchange, findError } from './exchange.ts';
import { EMPTY, splitBulks } from './messages.ts';
import type { DiskPosition, StoredRecord } from './ports.ts';
import { decodeRedo, type RedoEntry } from './redo.ts';
import { encodeScript, SELECT_0, SELECT_RECORDS, TRANSIENT } from './server-calls.ts';

const SCAN_COUNT = 100;
const SYNC_POLL_MS = 20;
/** A second, and the server's timer. */
const SYNC_PERIOD_MS = 1200;
/** After this long, the caller hears that the disk is behind, and can ask again. */
const SYNC_WAIT_MS = 30_000;
const GET_FSYNC = encodeCommand(['CONFIG', 'GET', 'appendfsync']);
const INFO_PERSISTENCE = encodeCommand(['INFO', 'persistence']);
const INFO = ['server', 'memory', 'persistence', 'stats'].map((section) =>
  encodeCommand(['INFO', section]),
);

/** A lasting error of the server, as opposed to a reply that is missing now. */
export class ServerProblem extends Error {}

interface Server {
  readonly context: ProxyContext;
  readonly group: { readonly address: NodeAddress };
}

/** The fields of a hash. */
type Fields = ReadonlyMap<string, Buffer>;

/** What the steps have to know about a server. */
export interface ServerFacts {
  readonly runId: string;
  readonly hasAof: boolean;
  readonly policy: string;
  readonly memoryLimit: string | undefined;
  /** False if all of its data is from its own clients and its own disk. */
  readonly hasReplicated: boolean;
}

/** Returns the replies, or `null` if the server cannot answer now. */
async function ask(
  { context, group }: Server,
  commands: readonly Buffer[],
): Promise<Buffer[] | null> {
  const connection = context.dedicated.control(group.address);
  const replies = await exchange(context, connection, commands, commands.length, {
    isInternal: true,
  });
  return Array.isArray(replies) && !replies.some((reply) => isTransient(reply)) ? replies : null;
}

function isTransient(reply: Buffer): boolean {
  return TRANSIENT.test(reply.toString('latin1', 0, 16));
}

/** Like `ask`, but throws `ServerProblem` for an error. */
async function demand(server: Server, commands: readonly Buffer[]): Promise<Buffer[] | null> {
  const replies = await ask(server, commands);
  const error = replies && findError(replies);
  if (error) throw new ServerProblem(`it replies "${error.toString('latin1', 1, 200).trim()}"`);
  return replies;
}

async function demandInRecords(server: Server, commands: Buffer[]): Promise<Buffer[] | null> {
  return (await demand(server, [SELECT_RECORDS, ...commands, SELECT_0]))?.slice(1, -1) ?? null;
}

export async function fetchFacts(server: Server): Promise<ServerFacts | null> {
  const replies = await demand(server, INFO);
  if (replies === null) return null;
  const info = parseInfo(Buffer.concat(replies.map(getBulkPayload)));
  return {
    runId: info.get('run_id') ?? '',
    hasAof: info.get('aof_enabled') === '1',
    policy: info.get('maxmemory_policy') ?? '',
    memoryLimit: info.get('maxmemory'),
    hasReplicated: Number(info.get('total_net_repl_input_bytes')) > 0,
  };
}

/** Returns `false` if the server has no database for records, and so has none. */
export async function hasRecordDatabase(server: Server): Promise<boolean | null> {
  const replies = await ask(server, [SELECT_RECORDS, SELECT_0]);
  return replies && !isError(requireDefined(replies[0]));
}

/** Throws `ServerProblem` unless the server can run the protocol's scripts. Returns `false` if it cannot answer now. */
export async function checkServer(server: Server): Promise<boolean> {
  const [reply] = (await demand(server, [encodeScript(CHECK_SERVER, [TRANSACTION_COUNTER])])) ?? [];
  if (String(reply) === ':0\r\n') throw new ServerProblem('it needs Redis 7 or Valkey');
  return reply !== undefined;
}

/** Checks without SCAN whether the bookkeeping database has only keys that are no records, or that expire as refusals do. */
export async function lacksRecords(server: Server): Promise<boolean> {
  const exists = encodeCommand(['EXISTS', ...BOOKKEEPING_KEYS]);
  const keyspace = encodeCommand(['INFO', 'keyspace']);
  const [, known, info] = (await ask(server, [SELECT_RECORDS, exists, keyspace, SELECT_0])) ?? [];
  if (known === undefined || info === undefined || isError(known) || isError(info)) return false;
  const line = parseInfo(getBulkPayload(info)).get(`db${BOOKKEEPING_DATABASE}`) ?? '';
  const [keyCount = 0, expiringCount = 0] = line.match(/\d+/g)?.map(Number) ?? [];
  return keyCount - expiringCount <= Number(known.toString('latin1', 1));
}

function toFields(reply: Buffer): Fields {
  const elements = splitBulks(reply);
  return new Map(
    elements.flatMap((name, i) =>
      i % 2 === 0 ? [[String(name), elements[i + 1] ?? EMPTY] as const] : [],
    ),
  );
}

/** Passes each record to `visit`, apart from refusals. Returns `false` if the server cannot answer now. */
async function scanRecords(
  server: Server,
  visit: (info: TransactionInfo, fields: Fields) => void,
): Promise<boolean> {
  const seen = new Set<string>([TRANSACTION_COUNTER]);
  let cursor: Buffer | string = '0';
  do {
    const scan = ['SCAN', cursor, 'MATCH', `${TRANSACTION_PREFIX}*`, 'COUNT', SCAN_COUNT];
    const [page] = (await demandInRecords(server, [encodeCommand(scan)])) ?? [];
    if (page === undefined) return false;
    const [next = EMPTY, found = EMPTY] = splitElements(page);
    // A name that ends in a colon is a script's scratch key.
    const keys = splitBulks(found).filter((key) => !seen.has(String(key)) && key.at(-1) !== 0x3a);
    for (const key of keys) seen.add(String(key));
    const reads = keys.map((key) => encodeCommand(['HGETALL', key]));
    const records = reads.length === 0 ? [] : await demandInRecords(server, reads);
    if (records === null) return false;
    for (const fields of records.map(toFields)) {
      const info = fields.get('info');
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only proxies can write a record
      if (info !== undefined) visit(JSON.parse(String(info)) as TransactionInfo, fields);
    }
    cursor = getBulkPayload(next);
  } while (String(cursor) !== '0');
  return true;
}

export async function fetchRecords(server: Server): Promise<StoredRecord[] | null> {
  const records: StoredRecord[] = [];
  const isComplete = await scanRecords(server, (info, fields) => {
    const names = [...fields.keys()];
    const backs = [...fields].flatMap(([name, back]) =>
      name.startsWith('back:') ? [[Number(name.slice('back:'.length)), back] as const] : [],
    );
    records.push({
      info,
      part: fields.get('part') ?? null,
      atMs: Number(fields.get('at')) || undefined,
      hasSavedKeys: names.some((name) => name.startsWith('saved:')),
      backs: new Map(backs),
    });
  });
  return isComplete ? records : null;
}

export async function fetchRedo(server: Server, lineage: string): Promise<RedoEntry[] | null> {
  const entries: RedoEntry[] = [];
  const isComplete = await scanRecords(server, (info, fields) => {
    for (const redo of decodeRedo(fields.get('redo') ?? EMPTY)) {
      // A home has got its entries before it knew what goes back.
      const input = fields.get(`back:${redo.slot}`) ?? redo.input;
      if (redo.stamp.startsWith(`${lineage}:`))
        entries.push({ ...redo, input, info, atMs: Number(fields.get('at')) });
    }
  });
  return isComplete ? entries : null;
}

export function createLineage(): string {
  return randomBytes(6).toString('base64url');
}

async function fetchCounter(server: Server): Promise<Fields | null> {
  const send = async (...words: string[]): Promise<Buffer | undefined> =>
    (await demandInRecords(server, [encodeCommand([...words, TRANSACTION_COUNTER])]))?.[0];
  // Unlike a read, this counts as no keyspace miss.
  const size = await send('MEMORY', 'USAGE');
  if (size?.[0] !== 0x3a) return size === undefined ? null : new Map();
  const reply = await send('HGETALL');
  return reply === undefined ? null : toFields(reply);
}

/**
 * Finds out whether the server may have lost transactions with the end of its AOF. That is noted in the counter, so
 * that it also holds for a replica that copies the server now.
 */
export async function checkRestart(
  server: Server,
  { runId, hasAof, hasReplicated }: ServerFacts,
): Promise<{ restartedAt: DiskPosition | null } | null> {
  const fields = await fetchCounter(server);
  if (fields === null) return null;
  const [lineage, run] = [fields.get('lineage'), String(fields.get('run'))];
  const isRestarted = lineage !== undefined && (run === '' || (run !== runId && !hasReplicated));
  if (run !== runId && (hasAof || lineage !== undefined))
    await markRun(server, isRestarted ? '' : runId);
  const count = Number(fields.get('count') ?? 0);
  return { restartedAt: isRestarted ? { lineage: String(lineage), count } : null };
}

/**
 * Names the process whose data is known to be complete, or with an empty string none. A server that rejects writes must
 * still serve reads. At worst it is repaired once more, which changes nothing.
 */
export async function markRun(server: Server, runId: string): Promise<void> {
  const fields = ['lineage', createLineage(), 'run', runId];
  await ask(server, [encodeScript(UPDATE_RECORD, [TRANSACTION_COUNTER], fields)]);
}

/**
 * Resolves with `true` once the server's AOF has all earlier writes on disk, or at once if it never syncs one.
 * WAITAOF would not do: Redis 7.0 lacks it, and with `everysec` Valkey 9.1 answers it before the next sync is due.
 */
export async function syncDisk(server: Server, facts: ServerFacts | null): Promise<boolean> {
  if (facts?.hasAof !== true) return facts !== null;
  const { clock } = server.context;
  const [setting] = (await ask(server, [GET_FSYNC])) ?? [];
  if (setting === undefined) return false;
  const policy = isError(setting) ? 'everysec' : String(splitBulks(setting)[1]);
  if (policy !== 'everysec') return true;
  // A sync that is under way may have missed the writes. The next one starts within a second of its end.
  if (!(await awaitIdleDisk(server))) return false;
  await sleep(clock, SYNC_PERIOD_MS);
  return awaitIdleDisk(server);
}

async function awaitIdleDisk(server: Server): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < SYNC_WAIT_MS; waitedMs += SYNC_POLL_MS) {
    const [reply] = (await ask(server, [INFO_PERSISTENCE])) ?? [];
    if (reply === undefined || isError(reply)) return false;
    if (!Number(parseInfo(getBulkPayload(reply)).get('aof_pending_bio_fsync'))) return true;
    await sleep(server.context.clock, SYNC_POLL_MS);
  }
  return false;
}
