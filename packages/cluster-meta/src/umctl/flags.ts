import { parseNodeAddress, type NodeAddress } from '../node-address.ts';

/** The flags argument of SETCLUSTER and SETREPL. */
export interface CommandFlags {
  readonly force: boolean;
  readonly compress: boolean;
  /** See `SetCluster`. */
  readonly recipient?: NodeAddress | undefined;
  /** See `SetRepl`. */
  readonly bootId?: string | undefined;
  readonly leaseMs?: number | undefined;
  /** For SETREPL, the shard ID of each entry, separated by colons. It is empty for a server that is in no shard. */
  readonly shards?: string | undefined;
  /** For SETREPL. See `ReplEntry`. */
  readonly clusterId?: string | undefined;
  /** For SETREPL, items of the form `<witness>/<master>/<term>`, separated by semicolons. */
  readonly witnesses?: string | undefined;
}

/** `NOFLAG`, or a list of `FORCE`, `COMPRESS`, `TO=<address>`, `BOOT=<id>`, `LEASE=<ms>`, `SHARDS=<ids>`, `CLUSTERID=<id>` and `WITNESSES=<items>`. */
export function encodeFlags(command: CommandFlags): string {
  const { force, compress, recipient, bootId, leaseMs, shards, witnesses } = command;
  const flags = [
    ...(force ? ['FORCE'] : []),
    ...(compress ? ['COMPRESS'] : []),
    ...(recipient === undefined ? [] : [`TO=${recipient}`]),
    ...(bootId === undefined ? [] : [`BOOT=${bootId}`]),
    ...(leaseMs === undefined ? [] : [`LEASE=${leaseMs}`]),
    ...(shards === undefined ? [] : [`SHARDS=${shards}`]),
    ...(command.clusterId === undefined ? [] : [`CLUSTERID=${command.clusterId}`]),
    ...(witnesses === undefined ? [] : [`WITNESSES=${witnesses}`]),
  ];
  return flags.length === 0 ? 'NOFLAG' : flags.join(',');
}

/** Parses a case-insensitive, comma-separated list. Unknown flags are ignored for forward compatibility. */
export function parseFlags(arg: string): CommandFlags {
  // Search instead of splitting: the argument could be a megabyte of commas.
  const address = /(?:^|,)to=([^,]+)/i.exec(arg)?.[1];
  const leaseMs = /(?:^|,)lease=([1-9]\d{0,8})(?:,|$)/i.exec(arg)?.[1];
  return {
    force: /(?:^|,)force(?:,|$)/i.test(arg),
    compress: /(?:^|,)compress(?:,|$)/i.test(arg),
    recipient: parseNodeAddress(address) ?? undefined,
    bootId: /(?:^|,)boot=([^,]+)/i.exec(arg)?.[1],
    leaseMs: leaseMs === undefined ? undefined : Number(leaseMs),
    shards: /(?:^|,)shards=([^,]+)/i.exec(arg)?.[1],
    clusterId: /(?:^|,)clusterid=([\w-]{1,128})(?:,|$)/i.exec(arg)?.[1],
    witnesses: /(?:^|,)witnesses=([^,]+)/i.exec(arg)?.[1],
  };
}
