import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import type { RedisCredentials } from '@undermoon/resp/node';
import { accept, type Clock, type Outcome, refuse } from '@undermoon/runtime';
import { type MoveRecord, parseRecord, recordText } from './task-record.ts';
import { type ObservedRole, parseRoleReply } from '../replication/replication.ts';
import { CheckedClient, type CheckedFailure } from './checked-client.ts';
import { runOf as processOf } from '../replication/server-facts.ts';

/** Clients of a cluster only have database 0, so none of them sees the record, and FLUSHDB does not delete it. */
const DATABASE = '1';
const KEY = 'undermoon:moves';
/**
 * A full cache evicts the record and the witness like any other key. Then what the proxy remembers counts, and a count of
 * FLUSHALL and FLUSHDB does what the witness is for.
 */
const FUNCTIONS = `
  local function evicts()
    return string.find(redis.call('INFO', 'memory'), 'maxmemory_policy:allkeys')
      and string.find(redis.call('INFO', 'stats'), 'evicted_keys:[1-9]')
  end
  local function flushes()
    local count = 0
    for calls in string.gmatch(redis.call('INFO', 'commandstats'), 'cmdstat_flush%a+:calls=(%d+)') do
      count = count + calls
    end
    return count
  end`;
const EVICTS = `${FUNCTIONS} return evicts() and 1 or 0`;
/**
 * Writes the record only if it is still as the proxy knows it, so that a late command of an earlier proxy cannot get
 * in between. A script that has begun with DEL may go on writing in a server that is full.
 */
const REPLACE = `${FUNCTIONS}
  if (redis.call('GET', KEYS[1]) or evicts() and ARGV[1] or '') ~= ARGV[1] then return 0 end
  if KEYS[2] then
    redis.call('SELECT', '0')
    local isWhole = redis.call('DEL', KEYS[2]) == 1 or evicts() and flushes() == tonumber(ARGV[3])
    if not isWhole then return 0 end
    redis.call('SELECT', '${DATABASE}')
  end
  redis.call('DEL', KEYS[1])
  redis.call('SET', KEYS[1], ARGV[2])
  return 1`;
const PLANT = `${FUNCTIONS} redis.call('SELECT', '0') redis.call('SET', KEYS[1], '') return flushes()`;

/** How a proxy reaches the servers beside it. */
export interface ServerAccess {
  readonly clock: Clock;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  readonly credentials: RedisCredentials | null;
}

export type RecordFault =
  | CheckedFailure
  /** Somebody else has written to the record. */
  | 'CHANGED';

/** The record of migrations in one Redis server: see `MoveRecord`. */
export class RecordStore {
  readonly #client: CheckedClient;
  readonly #runOf: () => string | null | undefined;
  /** The process that the connection is to; empty: there is none that is ready. */
  #run = '';
  /** The last connection that was ready, by the server's process and its number there. */
  #connection: { readonly run: string; readonly id: string } | null = null;
  /** The record as this proxy has last seen it over that connection. Null: not at all. */
  #known: string | null = null;
  /** For each witness, how often the server had been emptied when it was planted over that connection. */
  readonly #planted = new Map<string, string>();
  /** Changes run one after another, because each builds on the one before. */
  #tail: Promise<unknown> = Promise.resolve();

  /** `runOf`: the process whose record counts, see `ServerRuns`; undefined: any. */
  constructor(address: NodeAddress, access: ServerAccess, runOf: () => string | null | undefined) {
    this.#runOf = runOf;
    const onDown = (): void => {
      this.#run = '';
      this.#known = null;
      this.#planted.clear();
    };
    this.#client = new CheckedClient({ ...access, address, onDown });
  }

  /** Whether the server may have a record. Most servers have none. Null: the server does not tell. */
  async isThere(): Promise<boolean | null> {
    if (this.#known !== null && this.#known !== '') return true;
    const reply = await this.#client.call(['INFO', 'keyspace']);
    if (!reply.ok) return null;
    return (textOf(reply.value) ?? '').includes(`db${DATABASE}:`);
  }

  read(): Promise<Outcome<MoveRecord, RecordFault>> {
    return this.change((record) => record);
  }

  /**
   * Changes the record. `edit` gets the record and the server's process, and returns the new record; null: nothing is
   * written. Nothing is written either if the key `witness` is missing. That key is removed.
   */
  change(
    edit: (record: MoveRecord, run: string) => MoveRecord | null,
    witness: string | null = null,
  ): Promise<Outcome<MoveRecord, RecordFault>> {
    const changed = this.#tail.then(() => this.#change(edit, witness));
    this.#tail = changed;
    return changed;
  }

  /** Writes a key among those of clients. If all keys are deleted, it is gone, too. A full server refuses that. */
  async plant(witness: string): Promise<Outcome<null, RecordFault>> {
    const reply = await this.#client.request(['EVAL', PLANT, '1', witness]);
    if (!reply.ok) return reply;
    this.#planted.set(witness, textOf(reply.value) ?? '');
    return accept(null);
  }

  /** The server's memory in bytes. `max` is Infinity if it has no limit. */
  async memory(): Promise<Outcome<{ readonly used: number; readonly max: number }, RecordFault>> {
    const reply = await this.#client.call(['INFO', 'memory']);
    if (!reply.ok) return reply;
    const info = textOf(reply.value) ?? '';
    const numberOf = (field: RegExp): number => Number(field.exec(info)?.[1] ?? 0);
    return accept({
      used: numberOf(/^used_memory:(\d+)/m),
      max: numberOf(/^maxmemory:(\d+)/m) || Infinity,
    });
  }

  /** The server's role, with the offsets of its replicas. */
  async role(): Promise<ObservedRole> {
    const reply = await this.#client.request(['ROLE']);
    return reply.ok ? parseRoleReply(reply.value) : { kind: 'unreachable', reason: reply.message };
  }

  close(): void {
    this.#client.destroy();
  }

  async #change(
    edit: (record: MoveRecord, run: string) => MoveRecord | null,
    witness: string | null,
  ): Promise<Outcome<MoveRecord, RecordFault>> {
    const opened = await this.#open();
    if (!opened.ok) return opened;
    // Clients wait for a hand-over. So it is first tried with the record that is known, which is mostly the present one.
    if (witness !== null && this.#known !== null) {
      const guessed = await this.#replace(this.#known, edit, witness);
      if (!guessed.ok && guessed.code !== 'CHANGED') return guessed;
      if (guessed.ok && guessed.value.isWritten) return accept(guessed.value.record);
    }
    const reply = await this.#client.request(['GET', KEY]);
    if (!reply.ok) return reply;
    const text = textOf(reply.value) ?? (await this.#evictedText());
    if (text === null) return refuse('UNREACHABLE', 'the server does not tell whether it evicts');
    this.#known = text;
    const replaced = await this.#replace(text, edit, witness);
    return replaced.ok ? accept(replaced.value.record) : replaced;
  }

  /** What counts in a server that has no record. Null: that is not known. */
  async #evictedText(): Promise<string | null> {
    const known = this.#known ?? '';
    if (known === '') return '';
    const evicts = await this.#client.request(['EVAL', EVICTS, '0']);
    if (!evicts.ok) return null;
    return textOf(evicts.value) === '1' ? known : '';
  }

  /** Writes what `edit` makes of the record, if that is still `text` in the server. */
  async #replace(
    text: string,
    edit: (record: MoveRecord, run: string) => MoveRecord | null,
    witness: string | null,
  ): Promise<Outcome<{ readonly record: MoveRecord; readonly isWritten: boolean }, RecordFault>> {
    const record = parseRecord(text);
    if (record === null) return refuse('REFUSED', `${KEY} is not a record of moves`);
    const run = this.#runOf();
    if (run !== undefined && run !== this.#run) {
      return refuse('UNREACHABLE', 'it is not known yet whether the server still has its data');
    }
    const next = edit(record, this.#run);
    if (next === null || next === record) return accept({ record, isWritten: false });
    const keys = witness === null ? ['1', KEY] : ['2', KEY, witness];
    const nextText = recordText(next);
    const flushes = this.#planted.get(witness ?? '') ?? '';
    const written = await this.#client.request(['EVAL', REPLACE, ...keys, text, nextText, flushes]);
    if (!written.ok) return written;
    if (textOf(written.value) !== '1') return refuse('CHANGED', 'the record was changed meanwhile');
    this.#known = nextText;
    if (witness !== null) this.#planted.delete(witness);
    return accept({ record: next, isWritten: true });
  }

  async #open(): Promise<Outcome<null, RecordFault>> {
    if (this.#run !== '') return accept(null);
    const opened = await this.#client.connect();
    if (!opened.ok) return opened;
    const selected = await this.#client.request(['SELECT', DATABASE]);
    if (!selected.ok) {
      return refuse(
        selected.code,
        `cannot select database ${DATABASE}, which slot migration needs: ${selected.message}`,
      );
    }
    const run = await processOf(this.#client);
    if (run === null) return refuse('UNREACHABLE', 'the server does not tell its process');
    const ended = await this.#endPrevious(run.id);
    if (!ended.ok) return ended;
    this.#run = run.id;
    return accept(null);
  }

  /** A change may still be on its way over the last connection, and an evicted record would not stand in its way. */
  async #endPrevious(run: string): Promise<Outcome<null, RecordFault>> {
    const previous = this.#connection;
    if (previous?.run === run) {
      const killed = await this.#client.request(['CLIENT', 'KILL', 'ID', previous.id]);
      if (!killed.ok) return killed;
    }
    const id = await this.#client.request(['CLIENT', 'ID']);
    if (!id.ok) return id;
    this.#connection = { run, id: textOf(id.value) ?? '' };
    return accept(null);
  }
}
