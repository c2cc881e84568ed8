import { parseNodeAddress, type NodeAddress } from '../node-address.ts';

/** The flags argument of SETCLUSTER and SETREPL. */
export interface CommandFlags {
  readonly force: boolean;
  readonly compress: boolean;
  /** See `SetCluster`. */
  readonly recipient?: NodeAddress | undefined;
}

/** `NOFLAG`, or a list of `FORCE`, `COMPRESS` and `TO=<address>`. */
export function encodeFlags({ force, compress, recipient }: CommandFlags): string {
  const flags = [
    ...(force ? ['FORCE'] : []),
    ...(compress ? ['COMPRESS'] : []),
    ...(recipient === undefined ? [] : [`TO=${recipient}`]),
  ];
  return flags.length === 0 ? 'NOFLAG' : flags.join(',');
}

/** Parses a case-insensitive, comma-separated list. Unknown flags are ignored for forward compatibility. */
export function parseFlags(arg: string): CommandFlags {
  // Search instead of splitting: the argument could be a megabyte of commas.
  const address = /(?:^|,)to=([^,]+)/i.exec(arg)?.[1];
  return {
    force: /(?:^|,)force(?:,|$)/i.test(arg),
    compress: /(?:^|,)compress(?:,|$)/i.test(arg),
    recipient: parseNodeAddress(address) ?? undefined,
  };
}
