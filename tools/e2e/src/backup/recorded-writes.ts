import { setTimeout as wait } from 'node:timers/promises';
import { ClusterClient, CommandError, type SeededRandom, until } from '@undermoon/testkit';
import { connectToDatabase } from '../databases.ts';

/** Each group is two keys in one slot, with a single writer. */
export const GROUPS: readonly number[] = Array.from({ length: 240 }, (_, group) => group);
/** When each group's reference key expires. It reveals by how much a restore has shifted the group's TTLs. */
export const REFERENCE_EXPIRY: number = Date.UTC(2100, 0);
/** The longest TTL that the writers set. */
export const TTL_MS_MAX = 6000;
const WRITERS = 4;
const PAUSE_MS = 8;
const CONNECT_MS = 20_000;

/** The digest and the expiry time of both keys of a group. */
export type GroupState = readonly (readonly [digest: string, expiresAt: number])[];
const ABSENT = ['', -2] as const;

const READ_STATE = `
local READERS = { string = {'GET'}, list = {'LRANGE', 0, -1}, set = {'SMEMBERS'}, hash = {'HMGET', 0, 1, 2, 3, 4},
  zset = {'ZRANGE', 0, -1, 'WITHSCORES'}, stream = {'XRANGE', '-', '+'} }
local function read(key)
  local kind = redis.call('TYPE', key).ok
  if kind == 'none' then return {'', -2} end
  local value = redis.call(READERS[kind][1], key, unpack(READERS[kind], 2))
  if kind == 'set' then table.sort(value) end
  local expiry = redis.call('PEXPIRETIME', key)
  if expiry > 0 then expiry = expiry - redis.call('PEXPIRETIME', KEYS[3]) + ${REFERENCE_EXPIRY} end
  return {kind .. ' ' .. string.sub(redis.sha1hex(cjson.encode(value)), 1, 12), expiry}
end
local function state() return {read(KEYS[1]), read(KEYS[2])} end`;
/** Returns a `GroupState` as JSON. */
export const READ_SCRIPT: string = `${READ_STATE} return cjson.encode(state())`;
const WRITE_SCRIPT = `${READ_STATE}
local before = state()
redis.pcall(unpack(ARGV))
return cjson.encode({before = before, after = state()})`;

/** Most of these give another result if they are skipped, repeated or reordered. */
const COMMANDS = [
  ['INCRBY $a $n', 'APPEND $b $n', 'INCR $a', 'GETDEL $b'],
  ['RPUSH $a $n $f', 'LPOP $a', 'LMOVE $a $b LEFT RIGHT', 'LTRIM $b -5 -1'],
  ['SADD $a $n $f', 'SPOP $a', 'SUNIONSTORE $b $a $b', 'RENAME $b $a'],
  ['HINCRBY $a $f $n', 'HDEL $a $f', 'COPY $a $b REPLACE', 'HINCRBYFLOAT $b 1 0.1'],
  ['ZINCRBY $a $n $f', 'ZPOPMIN $a', 'XADD $b MAXLEN ~ 5 * n $n'],
  // Short TTLs that are often extended or removed, as those of sessions and rate limits are.
  ['SET $a $n PX 2500', `PEXPIRE $a ${TTL_MS_MAX}`, 'INCR $a', 'PERSIST $a', 'COPY $a $b REPLACE'],
];

/** A span of time, in ms since the epoch. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** An acknowledged write, from when it was sent to when its reply arrived. */
interface Write extends Span {
  readonly before: GroupState;
  readonly after: GroupState;
  /** When a write with an unknown outcome was first sent since the previous acknowledged one, or `Infinity`. */
  readonly unknownSince: number;
}

/** Returns the two keys of a group and its reference key. */
export function getGroupKeys(group: number): [string, string, string] {
  return [`{g${group}}a`, `{g${group}}b`, `{g${group}}reference`];
}

/** Returns a state without the keys that have expired at `time`. */
export function expireKeys(state: GroupState, time: number): GroupState {
  return state.map((key) => (key[1] > 0 && key[1] <= time ? ABSENT : key));
}

/** Random writes whose replies contain the state before and after them, so no model of Redis is needed. */
export class RecordedWrites {
  readonly database: number;
  readonly #histories: Write[][] = GROUPS.map(() => []);
  readonly #crashes: Span[] = [];
  readonly #writers: Promise<void>[];
  readonly #stopping = new AbortController();

  /** Starts the writers. The reference keys must exist. */
  constructor(seeds: readonly string[], database: number, random: SeededRandom) {
    this.database = database;
    const connect = connectToDatabase(database, CONNECT_MS);
    this.#writers = Array.from({ length: WRITERS }, (_, writer) => {
      const groups = GROUPS.filter((group) => group % WRITERS === writer);
      return this.#run(
        new ClusterClient({ seeds, connect }),
        groups,
        random.fork(`writer ${writer}`),
      );
    });
  }

  /** Waits until each group has acknowledged a write that was sent after this call. */
  async waitForAllGroups(): Promise<void> {
    const since = Date.now();
    const isDone = (): boolean => this.#histories.every((all) => (all.at(-1)?.from ?? 0) > since);
    await until('every group is written', isDone, { timeoutMs: 120_000 });
  }

  /** Runs a fault after which the cluster itself may lack acknowledged writes. */
  async recordCrash(crash: () => Promise<unknown>): Promise<void> {
    const from = Date.now();
    await crash();
    this.#crashes.push({ from, to: Date.now() });
  }

  /** Checks whether a crash lies between the acknowledged writes that any group has before and after a time. */
  isNearCrash(time: number): boolean {
    return this.#histories.some((writes) => {
      const from = writes.findLast((write) => write.to < time)?.from ?? 0;
      const to = writes.find((write) => write.from > time)?.to ?? Infinity;
      return this.#crashes.some((crash) => crash.from <= to && crash.to >= from);
    });
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#writers);
  }

  /**
   * Returns the states that a group can have had during a span, which is usually exactly one. Returns `null` if a
   * write with an unknown outcome may have changed it.
   */
  listStates(group: number, { from, to }: Span): GroupState[] | null {
    const writes = this.#histories[group] ?? [];
    const states: GroupState[] = [];
    for (const [index, next] of writes.entries()) {
      const last = writes[index - 1] ?? { from: 0, after: [ABSENT, ABSENT] };
      if (last.from > to || next.to < from) continue;
      if (next.unknownSince <= to) return null;
      states.push(last.after);
      const end = Math.min(to, next.to);
      if (!this.#crashes.some((crash) => crash.from <= end && crash.to >= last.from)) continue;
      if (next.unknownSince !== Infinity) return null;
      // The next write shows the state that a failover has gone back to, apart from keys that expired meanwhile.
      const isSeen = (state: GroupState): boolean =>
        [next.from - 1, next.to].some(
          (time) => expireKeys(state, time).join() === next.before.join(),
        );
      states.push(
        next.before,
        ...writes
          .slice(0, index)
          .map(({ after }) => after)
          .filter(isSeen),
      );
    }
    return states;
  }

  async #run(
    client: ClusterClient,
    groups: readonly number[],
    random: SeededRandom,
  ): Promise<void> {
    const unknown = new Map<number, number>();
    for (let step = 0; !this.#stopping.signal.aborted; step++, await wait(PAUSE_MS)) {
      const group = groups[step % groups.length] ?? 0;
      const args = [
        'EVAL',
        WRITE_SCRIPT,
        '3',
        ...getGroupKeys(group),
        ...pickCommand(group, random),
      ];
      const from = Date.now();
      const unknownSince = unknown.get(group) ?? Infinity;
      try {
        const reply = JSON.parse(String(await client.send('', args))) as Pick<
          Write,
          'before' | 'after'
        >;
        this.#histories[group]?.push({ ...reply, from, to: Date.now(), unknownSince });
        unknown.delete(group);
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        if (error.mayHaveExecuted) unknown.set(group, Math.min(from, unknownSince));
      }
    }
    await client.close();
  }
}

function pickCommand(group: number, random: SeededRandom): string[] {
  const [$a, $b] = getGroupKeys(group);
  const values: Record<string, string> = {
    $a,
    $b,
    $n: `${random.int(100)}`,
    $f: `${random.int(5)}`,
  };
  const command = random.pick(COMMANDS[group % COMMANDS.length] ?? []);
  return command.split(' ').map((word) => values[word] ?? word);
}
