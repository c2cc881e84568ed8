import assert from 'node:assert/strict';
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import { DEFAULT_RESP_LIMITS, type RespLimits } from '@undermoon/resp';
import { type Clock, type Logger, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import type { ClientPasswords } from '../auth/passwords.ts';
import type { SlowLogSettings } from '../stats/slow-log.ts';
import { ProxyError } from '../errors.ts';
import { databasesIn, type DatabaseOptions, isDatabase } from '../protocol/key-space.ts';
import { PROXY_OPTIONS } from './option-table.ts';
import type { SocketKind } from '../sockets/transport.ts';

type Table = typeof PROXY_OPTIONS;

/** The fields that an entry of the table may have. */
interface Entry {
  readonly option: string;
  readonly type: 'address' | 'string' | 'int' | 'bool' | 'enum';
  readonly min?: number;
  readonly max?: number;
  readonly values?: readonly string[];
}

type NullOf<E> = E extends { readonly default: null } ? null : never;

type ValueOf<E> = E extends { readonly type: 'int' }
  ? number | NullOf<E>
  : E extends { readonly type: 'bool' }
    ? boolean
    : E extends { readonly values: readonly (infer V)[] }
      ? V
      : string | null;

/** The options in `PROXY_OPTIONS`, under their names here. */
type GivenOptions = { [K in keyof Table as Table[K]['option']]: ValueOf<Table[K]> };

/** The same options after addresses were checked. */
type TableOptions = {
  readonly [K in keyof Table as Table[K]['option']]: Table[K]['type'] extends 'address'
    ? NodeAddress | null
    : ValueOf<Table[K]>;
};

/** Options that are no settings of the program, or have another form there. */
interface OwnOptions {
  /**
   * Whether a loop that many clients keep busy with single requests gathers them in pauses of 0.06 to 0.1 ms, in which it does nothing
   * else either: more requests per second at less CPU time for each. Whatever else runs on that loop stands still, too, so this is
   * for a process that does nothing but this. Default false.
   */
  pausesWhenBusy: boolean;
  /**
   * How sockets are used; where the runtime cannot do it, the next slower way. 'raw-handle' is the fastest, and uses
   * `process.binding`, which is not public API. Default: 'shared-buffer', or 'raw-handle' with several `threads`, which
   * need it and the main thread; where that cannot be had, one loop is used and a warning logged.
   */
  sockets: SocketKind;
  /** Milliseconds to wait after a failed connect to a Redis server before the next one. Default 100. */
  backendRetryDelayMs: number;
  /** Milliseconds that all loops have to agree on new routing; a loop that is later is left behind. Default 1000. */
  loopHoldTimeoutMs: number;
  /** Milliseconds between two looks at the roles of the Redis servers. Default 1000. */
  replicationCheckIntervalMs: number;
  logger: Logger;
  clock: Clock;
  /** Called when a peer sends UMCTL SHUTDOWN. Default: the proxy closes itself. */
  onShutdown: (() => void) | null;
  /** Called when the proxy cannot go on, since one of its threads died. It was destroyed by then. Default: nothing. */
  onFailure: ((error: Error) => void) | null;
}

/**
 * Options of `createProxyServer`; every field may be left out. `PROXY_OPTIONS` says what most of them mean, with defaults
 * and limits, and so does docs/reference/configuration.md.
 */
export interface ProxyServerOptions extends Partial<GivenOptions>, Partial<OwnOptions> {
  /**
   * The slow log: which commands are kept (`slowerThanUs`, microseconds from dispatch to reply; negative: none), how many of
   * them (`entriesMax`), and that one command in `sampleRate` is timed. Default 50000, 1024, 1000.
   */
  slowLog?: Partial<SlowLogSettings>;
  /** Limits of the protocol parser. */
  limits?: Partial<RespLimits>;
}

/** The options with every default filled in. */
export type ProxyOptions = Omit<TableOptions, 'address' | 'backendConnNumLarge'> &
  Readonly<OwnOptions> & {
    readonly address: NodeAddress;
    readonly backendConnNumLarge: number;
    /** `password` at first; then what ACL SETUSER made of it. */
    readonly passwords: ClientPasswords;
    readonly slowLog: SlowLogSettings;
    readonly limits: RespLimits;
  };

/** Fills in defaults and checks. Throws ProxyError INVALID_OPTION naming the option. */
export function resolveOptions(given: ProxyServerOptions): ProxyOptions {
  const table = tableOptionsOf(given);
  const { address, backendConnNum, backendConnNumLarge, outputPauseBytes, outputSoftBytes } = table;
  if (address === null) throw invalid('address', 'expected host:port');
  if (table.announceReplicaAddress !== null && table.replicaAddress === null) {
    throw invalid('announceReplicaAddress', 'there is no replicaAddress to announce');
  }
  checkDatabases(table);
  if (table.allowUnauthenticatedControl && table.controlPassword !== null) {
    throw invalid('allowUnauthenticatedControl', 'cannot be combined with a control password');
  }
  // The soft limit is only checked for clients that are paused.
  if (outputSoftBytes !== 0) checkInteger('outputSoftBytes', outputSoftBytes, outputPauseBytes);
  const slowLog = { slowerThanUs: 50_000, entriesMax: 1024, sampleRate: 1000, ...given.slowLog };
  checkInteger('slowLog.sampleRate', slowLog.sampleRate, 0);
  checkInteger('slowLog.entriesMax', slowLog.entriesMax, 0);
  checkInteger('slowLog.slowerThanUs', slowLog.slowerThanUs, Number.MIN_SAFE_INTEGER);
  const {
    backendRetryDelayMs = 100,
    loopHoldTimeoutMs = 1000,
    replicationCheckIntervalMs = 1000,
  } = given;
  checkInteger('backendRetryDelayMs', backendRetryDelayMs, 0);
  checkInteger('loopHoldTimeoutMs', loopHoldTimeoutMs, 1);
  checkInteger('replicationCheckIntervalMs', replicationCheckIntervalMs, 1);
  return {
    ...table,
    address,
    backendConnNumLarge: backendConnNumLarge ?? 6 * backendConnNum,
    backendRetryDelayMs,
    loopHoldTimeoutMs,
    replicationCheckIntervalMs,
    pausesWhenBusy: given.pausesWhenBusy ?? false,
    passwords: { all: table.password === null ? null : [table.password] },
    slowLog,
    limits: { ...DEFAULT_RESP_LIMITS, ...given.limits },
    sockets: given.sockets ?? (table.threads > 1 ? 'raw-handle' : 'shared-buffer'),
    logger: given.logger ?? silentLogger,
    clock: given.clock ?? systemClock,
    onShutdown: given.onShutdown ?? null,
    onFailure: given.onFailure ?? null,
  };
}

function checkDatabases(options: DatabaseOptions): void {
  const { databases, databasesInOneSlot } = options;
  const isKnown = (index: number): boolean => Number.isInteger(index) && isDatabase(index, options);
  if (databasesIn(databasesInOneSlot ?? '').every((index) => index > 0 && isKnown(index))) return;
  throw invalid('databasesInOneSlot', `expected numbers from 1 to ${databases - 1}, such as 1,2`);
}

/** The limits that clients may reach, under the names of the configuration file. */
export function limitsOf(options: ProxyOptions): readonly (readonly [string, number])[] {
  return Object.entries(PROXY_OPTIONS).flatMap(([name, entry]) => {
    const value = options[entry.option];
    return 'isLimit' in entry && typeof value === 'number' ? [[name, value] as const] : [];
  });
}

function tableOptionsOf(given: ProxyServerOptions): TableOptions {
  const options: object = Object.fromEntries(
    Object.values(PROXY_OPTIONS).map((entry) => [
      entry.option,
      checkedValue(entry, given[entry.option] ?? entry.default),
    ]),
  );
  assert(isWhole(options));
  return options;
}

/** True for each of them, because `checkedValue` made all values. */
function isWhole(options: object): options is TableOptions {
  return Object.values(PROXY_OPTIONS).every(({ option }) => option in options);
}

function checkedValue({ option, type, min, max, values }: Entry, value: unknown): unknown {
  // In a configuration file an empty address means that there is none.
  if (value === null || (type === 'address' && value === '')) return null;
  if (type === 'int') checkInteger(option, value, min, max);
  else if (values !== undefined && !values.some((known) => known === value)) {
    throw invalid(option, `expected '${values.join("' or '")}'`);
  } else if (type === 'address' && parseNodeAddress(value) === null) {
    throw invalid(option, `${JSON.stringify(value)} is not host:port`);
  } else if (typeof value !== (type === 'bool' ? 'boolean' : 'string')) {
    throw invalid(option, `expected a ${type === 'bool' ? 'boolean' : 'text'}`);
  }
  return value;
}

function checkInteger(name: string, value: unknown, min = 0, max = Infinity): void {
  if (!Number.isSafeInteger(value) || Number(value) < min) {
    throw invalid(name, `expected a whole number of at least ${min}`);
  }
  if (Number(value) > max) throw invalid(name, `expected at most ${max}`);
}

function invalid(name: string, fault: string): ProxyError {
  return new ProxyError('INVALID_OPTION', `${name}: ${fault}`);
}
