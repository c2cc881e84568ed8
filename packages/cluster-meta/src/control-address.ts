import { getAddressPort, type NodeAddress } from './node-address.ts';

/** The offset of Redis' cluster bus port. */
const CONTROL_PORT_OFFSET = 10_000;
const PORT_MAX = 65_535;

/** Where to connect for control traffic. The fields are options of `RedisControlClient`. */
export interface ControlTarget {
  /** The proxy's control port. */
  readonly address: string;
  /** The address to try if the connection is refused, or `null`. */
  readonly fallbackAddress: string | null;
}

/** Returns the control port of a proxy with this cluster port: 10,000 higher, or 10,000 lower if that is too high. */
export function getControlPort(port: number): number {
  return port + (port + CONTROL_PORT_OFFSET > PORT_MAX ? -1 : 1) * CONTROL_PORT_OFFSET;
}

/** Returns the address at which a proxy accepts brokers, coordinators, administrators and other proxies. */
export function getControlAddress(proxy: NodeAddress): NodeAddress;
export function getControlAddress(proxy: string): string;
export function getControlAddress(proxy: string): string {
  return `${proxy.slice(0, proxy.lastIndexOf(':'))}:${getControlPort(getAddressPort(proxy))}`;
}

/**
 * Returns where to send control traffic for a proxy. A proxy of undermoon 0.6 has no control port and takes such
 * traffic on its cluster port. It has no control password either, so a caller that has one never falls back.
 */
export function getControlTarget(proxy: string, hasControlPassword: boolean): ControlTarget {
  return { address: getControlAddress(proxy), fallbackAddress: hasControlPassword ? null : proxy };
}
