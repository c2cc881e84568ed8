// The subcommands of UMCTL. See docs/reference/protocols.md.
import { PERMISSION } from './principal.ts';

/**
 * `permission` names a `PERMISSION`. A subcommand runs on the `loop` of its connection (dispatch/umctl.ts) or on the
 * `control` plane (member/umctl-command.ts), and does not compile without a handler there.
 */
const SUBCOMMANDS = {
  DATABASES: { permission: 'STATUS', runsOn: 'control' },
  GETEPOCH: { permission: 'STATUS', runsOn: 'control' },
  INFO: { permission: 'STATUS', runsOn: 'control' },
  INFOMGR: { permission: 'STATUS', runsOn: 'control' },
  INFOREPL: { permission: 'STATUS', runsOn: 'control' },
  INFOUSERS: { permission: 'STATUS', runsOn: 'control' },
  INSYNC: { permission: 'STATUS', runsOn: 'control' },
  LISTCLUSTER: { permission: 'STATUS', runsOn: 'control' },
  NODESLOTS: { permission: 'STATUS', runsOn: 'control' },
  READY: { permission: 'STATUS', runsOn: 'control' },
  REPORT: { permission: 'STATUS', runsOn: 'control' },
  STATS: { permission: 'STATUS', runsOn: 'control' },

  ATTACH: { permission: 'CONTROL', runsOn: 'control' },
  CANCELMGR: { permission: 'CONTROL', runsOn: 'control' },
  CHARTS: { permission: 'CONTROL', runsOn: 'control' },
  INDEXES: { permission: 'CONTROL', runsOn: 'control' },
  CHECKACKS: { permission: 'CONTROL', runsOn: 'control' },
  CHECKCONFIG: { permission: 'CONTROL', runsOn: 'control' },
  RUNIDS: { permission: 'CONTROL', runsOn: 'control' },
  CHECKDATA: { permission: 'CONTROL', runsOn: 'control' },
  CHECKLINKS: { permission: 'CONTROL', runsOn: 'control' },
  CLOSING: { permission: 'CONTROL', runsOn: 'control' },
  ENDPOINT: { permission: 'CONTROL', runsOn: 'control' },
  ERASE: { permission: 'CONTROL', runsOn: 'control' },
  FINALSWITCH: { permission: 'CONTROL', runsOn: 'control' },
  GETCLUSTER: { permission: 'CONTROL', runsOn: 'control' },
  GETUSERS: { permission: 'CONTROL', runsOn: 'control' },
  HEARTBEAT: { permission: 'CONTROL', runsOn: 'control' },
  KEYSTATS: { permission: 'CONTROL', runsOn: 'control' },
  LEASE: { permission: 'CONTROL', runsOn: 'control' },
  READGRANT: { permission: 'CONTROL', runsOn: 'control' },
  PRECHECK: { permission: 'CONTROL', runsOn: 'control' },
  PRESWITCH: { permission: 'CONTROL', runsOn: 'control' },
  REPLUSER: { permission: 'CONTROL', runsOn: 'control' },
  SENTINEL: { permission: 'CONTROL', runsOn: 'control' },
  SETCLUSTER: { permission: 'CONTROL', runsOn: 'control' },
  PREFIXES: { permission: 'CONTROL', runsOn: 'control' },
  SETREPL: { permission: 'CONTROL', runsOn: 'control' },
  SHUTDOWN: { permission: 'CONTROL', runsOn: 'control' },
  SLOTSTATS: { permission: 'CONTROL', runsOn: 'control' },
  WATCH: { permission: 'CONTROL', runsOn: 'control' },
  YIELD: { permission: 'CONTROL', runsOn: 'control' },

  PROBE: { permission: 'NONE', runsOn: 'loop' },
  SLOWLOG: { permission: 'DATA', runsOn: 'loop' },
  BIND: { permission: 'PEER', runsOn: 'loop' },
  CLIENTS: { permission: 'PEER', runsOn: 'loop' },
  COMMIT: { permission: 'PEER', runsOn: 'loop' },
  EXISTS: { permission: 'PEER', runsOn: 'loop' },
  FENCE: { permission: 'PEER', runsOn: 'loop' },
  JOURNALS: { permission: 'PEER', runsOn: 'loop' },
  PUBSUB: { permission: 'PEER', runsOn: 'loop' },
  READ: { permission: 'PEER', runsOn: 'loop' },
  READLEASE: { permission: 'PEER', runsOn: 'loop' },
  REDIRECT: { permission: 'PEER', runsOn: 'loop' },
  SCRIPT: { permission: 'PEER', runsOn: 'loop' },
  TRANSACTION: { permission: 'PEER', runsOn: 'loop' },
  WAIT: { permission: 'PEER', runsOn: 'loop' },
  WATCHED: { permission: 'PEER', runsOn: 'loop' },
  WRITABLE: { permission: 'PEER', runsOn: 'loop' },
} as const;

type Table = typeof SUBCOMMANDS;

/** A handler for every subcommand that runs in one place. */
export type UmctlHandlers<Place extends Table[keyof Table]['runsOn'], Handler> = {
  readonly [Name in keyof Table as Table[Name]['runsOn'] extends Place ? Name : never]: Handler;
};

const ENTRIES = indexSubcommands(SUBCOMMANDS);

/** Indexes a table by the lower-case names of its subcommands. */
export function indexSubcommands<T>(table: Readonly<Record<string, T>>): ReadonlyMap<string, T> {
  return new Map(Object.entries(table).map(([name, value]) => [name.toLowerCase(), value]));
}

/** Returns the permission that a subcommand needs, given its lower-case name. An unknown one needs `CONTROL`. */
export function getSubcommandPermission(name: string): number {
  return PERMISSION[ENTRIES.get(name)?.permission ?? 'CONTROL'];
}
