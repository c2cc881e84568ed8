/**
 * Returns the `host` to pass to `server.listen`, given that of a listen address, with or without brackets.
 *
 * `::` means all interfaces with IPv4 and IPv6. Binding it fails on a kernel without IPv6, so it becomes the empty host,
 * for which Node.js tries `::` and falls back to `0.0.0.0`.
 */
export function toListenHost(host: string): string {
  const bare = host.replace(/^\[(.*)\]$/, '$1');
  return bare === '::' ? '' : bare;
}
