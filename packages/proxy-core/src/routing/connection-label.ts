/** The ports of a proxy. Each serves a different kind of client. */
export const PORT_KINDS = [
  'cluster',
  'standalone',
  'replica',
  'control',
  'sentinel',
  'reader',
  'single-node',
] as const;

export type PortKind = (typeof PORT_KINDS)[number];

/** Returns the port whose clients a port's clients are like, in their routes and in whom they see. */
export function getBasePort(port: PortKind): PortKind {
  return port === 'reader' || port === 'single-node' ? 'standalone' : port;
}

/** The information that accompanies a connection from the accepting event loop to a worker thread. */
export interface ConnectionLabel {
  /** The port of a new client, or 'trial' for a probe connection that only checks that handle passing works. */
  readonly kind: PortKind | 'trial';
  /** The client id, starting at 1. */
  readonly id: number;
}

/** The index of the kind is encoded in the label. */
const KINDS = ['trial', ...PORT_KINDS] as const;
/** Greater than any client id. */
const KIND_STEP = 1e15;

/** Encodes a label as a fixed number of digits, so that all messages that carry a connection have the same length. */
export function encodeLabel({ kind, id }: ConnectionLabel): string {
  return String(KINDS.indexOf(kind) * KIND_STEP + id).padStart(String(KIND_STEP).length, '0');
}

/** Decodes the result of `encodeLabel`. */
export function decodeLabel(text: string): ConnectionLabel {
  const number = Number(text);
  const kind = KINDS[Math.floor(number / KIND_STEP)] ?? 'trial';
  return { kind, id: number % KIND_STEP };
}

/** The connections that a stopping proxy ends: all of them, or all except those to the control port. */
export type DrainScope = 'all' | 'clients';

/** Checks whether the connections to a port are being ended. `scope` is `null` unless the proxy is stopping. */
export function isDrained(scope: DrainScope | null, port: PortKind): boolean {
  return scope === 'all' || (scope === 'clients' && port !== 'control');
}
