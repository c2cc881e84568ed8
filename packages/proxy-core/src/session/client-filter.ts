import { accept, type Outcome, refuse } from '@undermoon/runtime';
import type { PortKind } from '../routing/connection-label.ts';
import type { ClientFacts } from './client-line.ts';

/**
 * Which clients CLIENT LIST shows, or CLIENT KILL closes. All conditions must hold; a condition that is null always
 * does.
 */
export interface ClientFilter {
  /** The ids for CLIENT LIST, which shows the clients in this order, and as often as they are named. */
  readonly ids: readonly number[] | null;
  readonly address: string | null;
  readonly localAddress: string | null;
  readonly port: PortKind | null;
  readonly type: string | null;
  /** Whether CLIENT KILL leaves out the client that asks. */
  readonly skipsAsker: boolean;
}

/** The message of a refusal includes "ERR ". */
type FilterOutcome = Outcome<ClientFilter, 'REFUSED'>;

export const ALL_CLIENTS: ClientFilter = {
  ids: null,
  address: null,
  localAddress: null,
  port: null,
  type: null,
  skipsAsker: false,
};

/** Reads CLIENT KILL in its old form, with only an address. */
export function clientAt(address: string): ClientFilter {
  return { ...ALL_CLIENTS, address };
}

const TYPES: ReadonlySet<string> = new Set(['normal', 'master', 'slave', 'replica', 'pubsub']);
const SYNTAX: FilterOutcome = refuse('REFUSED', 'ERR syntax error');

/** Reads CLIENT LIST [TYPE type | ID id …]. `words`: those after LIST. */
export function parseListFilter(words: readonly string[]): FilterOutcome {
  const [option, ...values] = words;
  if (option === undefined) return accept(ALL_CLIENTS);
  if (values.length === 0) return SYNTAX;
  if (option.toLowerCase() === 'type' && values.length === 1) return ofType(ALL_CLIENTS, values[0]);
  if (option.toLowerCase() !== 'id') return SYNTAX;
  const ids = values.map(integerOf);
  if (ids.some((id) => Number.isNaN(id))) return refuse('REFUSED', 'ERR Invalid client ID');
  return accept({ ...ALL_CLIENTS, ids });
}

/** Reads CLIENT KILL <option> <value> …. `words`: those after KILL. */
export function parseKillFilter(words: readonly string[]): FilterOutcome {
  let filter: ClientFilter = { ...ALL_CLIENTS, skipsAsker: true };
  for (let i = 0; i < words.length; i += 2) {
    const value = words[i + 1];
    if (value === undefined) return SYNTAX;
    const next = withCondition(filter, (words[i] ?? '').toLowerCase(), value);
    if (!next.ok) return next;
    filter = next.value;
  }
  return accept(filter);
}

/** Whether a client meets all conditions. */
export function isWanted(filter: ClientFilter, facts: ClientFacts): boolean {
  const { ids, address, localAddress, port, type } = filter;
  const { id, subscriptions } = facts.session;
  return (
    (type === null || type === (subscriptions === null ? 'normal' : 'pubsub')) &&
    (port === null || port === facts.session.port) &&
    (ids === null || ids.includes(id)) &&
    (address === null || address === facts.address) &&
    (localAddress === null || localAddress === facts.localAddress)
  );
}

function withCondition(filter: ClientFilter, option: string, value: string): FilterOutcome {
  switch (option) {
    case 'id': {
      const id = integerOf(value);
      if (id > 0) return accept({ ...filter, ids: [id] });
      return refuse('REFUSED', 'ERR client-id should be greater than 0');
    }
    case 'type':
      return ofType(filter, value);
    case 'addr':
      return accept({ ...filter, address: value });
    case 'laddr':
      return accept({ ...filter, localAddress: value });
    case 'user':
      if (value === 'default') return accept(filter);
      return refuse('REFUSED', `ERR No such user '${value}'`);
    case 'skipme': {
      const answer = value.toLowerCase();
      if (answer !== 'yes' && answer !== 'no') return SYNTAX;
      return accept({ ...filter, skipsAsker: answer === 'yes' });
    }
    default:
      return SYNTAX;
  }
}

function ofType(filter: ClientFilter, type = ''): FilterOutcome {
  const name = type.toLowerCase();
  if (!TYPES.has(name)) return refuse('REFUSED', `ERR Unknown client type '${type}'`);
  return accept({ ...filter, type: name });
}

/** NaN if the text is not a 64-bit integer. Values beyond 53 bits are rounded, but no id is that large. */
function integerOf(text: string): number {
  return /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : Number.NaN;
}
