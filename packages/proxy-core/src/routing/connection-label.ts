/** The ports of a proxy. Each serves another kind of clients. */
export type PortKind = 'cluster' | 'plain' | 'replica';

/** What an event loop is told about a connection from the loop that accepts. */
export interface ConnectionLabel {
  /**
   * The port of a new client. 'arrival': another event loop has served this client before. 'trial': there is no
   * client, because the connection only tests whether connections arrive.
   */
  readonly kind: PortKind | 'arrival' | 'trial';
  /** The id of the client, from 1. */
  readonly id: number;
}

/** The index of each kind is part of the label. */
const KINDS = ['trial', 'cluster', 'plain', 'replica', 'arrival'] as const;
/** No client has so high an id. */
const KIND_STEP = 1e15;

/** Writes a label as digits. All labels have the same length, so that all messages with a connection do, too. */
export function labelText({ kind, id }: ConnectionLabel): string {
  return String(KINDS.indexOf(kind) * KIND_STEP + id).padStart(String(KIND_STEP).length, '0');
}

/** Reads a label. */
export function labelOf(text: string): ConnectionLabel {
  const number = Number(text);
  const kind = KINDS[Math.floor(number / KIND_STEP)] ?? 'trial';
  return { kind, id: number % KIND_STEP };
}
