import { ok, type Outcome, err } from '@undermoon/runtime';
import { DEFAULT_USER } from '../auth/user-table.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { ClientInfo } from './client-line.ts';

/** Selects clients for CLIENT LIST and CLIENT KILL. A client must match every condition that is not `null`. */
export interface ClientFilter {
  /** Client ids. CLIENT LIST keeps this order and repeats duplicates. */
  readonly ids: readonly number[] | null;
  readonly address: string | null;
  readonly localAddress: string | null;
  readonly port: PortKind | null;
  readonly type: string | null;
  readonly user: string | null;
  /** The key prefix of the clients' tenant. */
  readonly tenant: string | null;
  /** The MAXAGE option: selects the clients that have been connected for at least this long. */
  readonly ageSecondsMin: number;
  /** The SKIPME option: excludes the client that sent CLIENT KILL. */
  readonly skipsCaller: boolean;
}

/** Error messages include the "ERR " prefix. */
type FilterOutcome = Outcome<ClientFilter, 'REFUSED'>;

export const ALL_CLIENTS: ClientFilter = {
  ids: null,
  address: null,
  localAddress: null,
  port: null,
  type: null,
  user: null,
  tenant: null,
  ageSecondsMin: 0,
  skipsCaller: false,
};

/** Creates the filter for the legacy form of CLIENT KILL, which takes only an address. */
export function createAddressFilter(address: string): ClientFilter {
  return { ...ALL_CLIENTS, address };
}

const TYPES: ReadonlySet<string> = new Set(['normal', 'master', 'slave', 'replica', 'pubsub']);
const SYNTAX: FilterOutcome = err('REFUSED', 'ERR syntax error');

/** Parses the arguments that follow CLIENT LIST: `[TYPE type | ID id …]`. */
export function parseListFilter(args: readonly string[]): FilterOutcome {
  const [option, ...values] = args;
  if (option === undefined) return ok(ALL_CLIENTS);
  if (values.length === 0) return SYNTAX;
  if (option.toLowerCase() === 'type' && values.length === 1)
    return withType(ALL_CLIENTS, values[0]);
  if (option.toLowerCase() !== 'id') return SYNTAX;
  const ids = values.map(parseInteger);
  if (ids.some((id) => Number.isNaN(id))) return err('REFUSED', 'ERR Invalid client ID');
  return ok({ ...ALL_CLIENTS, ids });
}

/** Parses the option-value pairs that follow CLIENT KILL. */
export function parseKillFilter(args: readonly string[]): FilterOutcome {
  let filter: ClientFilter = { ...ALL_CLIENTS, skipsCaller: true };
  for (let i = 0; i < args.length; i += 2) {
    const value = args[i + 1];
    if (value === undefined) return SYNTAX;
    const next = withCondition(filter, (args[i] ?? '').toLowerCase(), value);
    if (!next.ok) return next;
    filter = next.value;
  }
  return ok(filter);
}

/** Checks whether a client matches every condition of the filter. */
export function matchesClientFilter(filter: ClientFilter, info: ClientInfo): boolean {
  const { ids, address, localAddress, port, type, user, tenant } = filter;
  const { id, subscriptions, principal } = info.session;
  return (
    (type === null || type === (subscriptions === null ? 'normal' : 'pubsub')) &&
    (user === null || user === (principal.user ?? DEFAULT_USER)) &&
    (tenant === null || tenant === info.session.tenant?.keyPrefix) &&
    (port === null || port === info.session.port) &&
    info.ageSeconds >= filter.ageSecondsMin &&
    (ids === null || ids.includes(id)) &&
    (address === null || address === info.address) &&
    (localAddress === null || localAddress === info.localAddress)
  );
}

function withCondition(filter: ClientFilter, option: string, value: string): FilterOutcome {
  switch (option) {
    case 'id': {
      const id = parseInteger(value);
      if (id > 0) return ok({ ...filter, ids: [id] });
      return err('REFUSED', 'ERR client-id should be greater than 0');
    }
    case 'type':
      return withType(filter, value);
    case 'addr':
      return ok({ ...filter, address: value });
    case 'laddr':
      return ok({ ...filter, localAddress: value });
    case 'user':
      return ok({ ...filter, user: value });
    case 'maxage': {
      const ageSecondsMin = parseInteger(value);
      if (ageSecondsMin > 0) return ok({ ...filter, ageSecondsMin });
      const problem = Number.isNaN(ageSecondsMin)
        ? 'is not an integer or out of range'
        : 'should be greater than 0';
      return err('REFUSED', `ERR maxage ${problem}`);
    }
    case 'skipme': {
      const flag = value.toLowerCase();
      if (flag !== 'yes' && flag !== 'no') return SYNTAX;
      return ok({ ...filter, skipsCaller: flag === 'yes' });
    }
    default:
      return SYNTAX;
  }
}

function withType(filter: ClientFilter, type = ''): FilterOutcome {
  const name = type.toLowerCase();
  if (!TYPES.has(name)) return err('REFUSED', `ERR Unknown client type '${type}'`);
  return ok({ ...filter, type: name });
}

/** Returns NaN if the text is not a 64-bit integer. Values beyond 53 bits are rounded, but no id is that large. */
function parseInteger(text: string): number {
  return /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : Number.NaN;
}
