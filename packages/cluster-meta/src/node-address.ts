/** `host:port`, the host being a name, an IPv4 address, or an IPv6 address in brackets. */
export type NodeAddress = string & { readonly __brand: 'NodeAddress' };

// Addresses appear unquoted in replies, logs and the commands that `status` suggests, so a host may have only the
// characters of host names. `#` is for the tags that a proxy adds internally, and is harmless within a shell word.
const ADDRESS = /^(?:\[[0-9A-Fa-f:.]+(?:%[\w.-]+)?\]|[\p{L}\d_][\p{L}\d_.#-]*):(?<port>\d{1,5})$/u;
const ADDRESS_LENGTH_MAX = 300;
const PORT_MAX = 65_535;

/** Returns `value` as an address, or `null` if it is invalid. */
export function parseNodeAddress(value: unknown): NodeAddress | null {
  return isNodeAddress(value) ? value : null;
}

/** Joins a host and a port, adding the brackets that an IPv6 address needs. Redis reports hosts without them. */
export function joinHostPort(host: string, port: number | string): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns the host, without the brackets of an IPv6 address. */
export function getAddressHost(address: string): string {
  const host = address.slice(0, address.lastIndexOf(':'));
  return host.startsWith('[') ? host.slice(1, -1) : host;
}

/** Returns the port number. */
export function getAddressPort(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1));
}

function isNodeAddress(value: unknown): value is NodeAddress {
  if (typeof value !== 'string' || value.length > ADDRESS_LENGTH_MAX) return false;
  const port = ADDRESS.exec(value)?.groups?.['port'];
  return port !== undefined && Number(port) <= PORT_MAX;
}
