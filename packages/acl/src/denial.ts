/** The reason why a user may not run a command. */
export interface AclDenial {
  /**
   * `sort-by` and `sort-get` are options of SORT that read keys by pattern, which needs read access to all keys.
   * Redis reports those two as ordinary errors and keeps them out of ACL LOG.
   */
  readonly reason: 'command' | 'key' | 'channel' | 'sort-by' | 'sort-get';
  /** In lower case. A subcommand is written as `container|subcommand`. */
  readonly command: string;
  /** The index of the denied argument. It is 0 for a command, and for keys or channels that cannot be located. */
  readonly index: number;
}

/** Returns the error reply of Redis 7.0 for a denial, with its code and without the '-'. It names no key or channel. */
export function formatDenial({ reason, command }: AclDenial): string {
  if (reason === 'command')
    return `NOPERM this user has no permissions to run the '${command}' command`;
  if (reason === 'key' || reason === 'channel') {
    return `NOPERM this user has no permissions to access one of the ${reason}s used as arguments`;
  }
  const option = reason === 'sort-by' ? 'BY' : 'GET';
  return `ERR ${option} option of SORT denied due to insufficient ACL permissions.`;
}
