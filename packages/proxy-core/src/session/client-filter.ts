import { ok, type Outcome, err } from '@undermoon/runtime';
import { DEFAULT_USER } from '../auth/user-table.ts';
import type { PortKind } from '../routing/connection-label.ts';
import { type ClientInfo, formatFlags } from './client-line.ts';

/** An option of CLIENT LIST or CLIENT KILL in lower case, and its valid value. */
type Condition = readonly [option: string, value: string];

/** Selects clients for CLIENT LIST and CLIENT KILL. A client must match every condition that is not `null`. */
export interface ClientFilter {
  /** Client ids. CLIENT LIST keeps this order and repeats duplicates. */
  readonly ids: readonly number[] | null;
  readonly excludedIds: ReadonlySet<number>;
  readonly conditions: readonly Condition[];
  /** The proxy's address that the clients have connected to, as "host:port". */
  readonly localAddress: string | null;
  readonly port: PortKind | null;
  /** The key prefix of the clients' tenant. */
  readonly tenant: string | null;
  /** Leaves out the cluster's own connections. */
  readonly skipsInternal?: boolean;
  /** The SKIPME option: excludes the client that sent the command. */
  readonly skipsCaller: boolean;
}

/** Error messages include the "ERR " prefix. */
type FilterOutcome = Outcome<ClientFilter, 'REFUSED'>;

export const ALL_CLIENTS: ClientFilter = {
  ids: null,
  excludedIds: new Set(),
  conditions: [],
  localAddress: null,
  port: null,
  tenant: null,
  skipsCaller: false,
};

/** How one filter option, such as TYPE or USER, is validated and applied. */
interface Criterion {
  matches(info: ClientInfo, value: string): boolean;
  /** Returns the error message for an invalid value, or `null`. */
  validate?(value: string, option: string): string | null;
}

const TYPES = /^(?:normal|master|primary|slave|replica|pubsub)$/i;
const SYNTAX: FilterOutcome = err('REFUSED', 'ERR syntax error');
const INVALID_ID: FilterOutcome = err('REFUSED', 'ERR client-id should be greater than 0');

/** The criteria that also have a negated option, such as NOT-TYPE. */
const NEGATABLE: Readonly<Record<string, Criterion>> = {
  type: {
    matches: ({ session }, type) =>
      type.toLowerCase() === (session.subscriptions === null ? 'normal' : 'pubsub'),
    validate: (type) => (TYPES.test(type) ? null : `Unknown client type '${type}'`),
  },
  user: { matches: ({ session }, user) => user === (session.principal.user ?? DEFAULT_USER) },
  addr: { matches: ({ address }, value) => value === address },
  laddr: { matches: ({ localAddress }, value) => value === localAddress },
  ip: { matches: ({ address }, ip) => ip === address.replace(/^\[?(.*?)\]?:\d+$/, '$1') },
  name: { matches: ({ session }, name) => name !== '' && name === session.details.name },
  'lib-name': {
    matches: ({ session }, name) => name !== '' && name === session.details.libraryName,
  },
  'lib-ver': {
    matches: ({ session }, name) => name !== '' && name === session.details.libraryVersion,
  },
  db: {
    matches: ({ session }, database) => Number(database) === session.database,
    validate: (database, option) =>
      parseInteger(database) >= 0
        ? null
        : `${option.toUpperCase()} is not an integer or out of range`,
  },
  // Letters that this proxy never reports are valid too, and match no client.
  flags: createLetterCriterion('flags', /^[OSMPxbtRBdcuAUreTIiEN]{0,64}$/, formatFlags),
  capa: createLetterCriterion('capa', /^r{0,64}$/, ({ session }) => session.details.capabilities),
};

const CRITERIA: ReadonlyMap<string, Criterion> = new Map<string, Criterion>([
  ...Object.entries(NEGATABLE),
  ...Object.entries(NEGATABLE).map(([name, criterion]): [string, Criterion] => [
    `not-${name}`,
    { ...criterion, matches: (info, value) => !criterion.matches(info, value) },
  ]),
  ['maxage', createDurationCriterion(({ ageSeconds }) => ageSeconds)],
  ['idle', createDurationCriterion(({ idleSeconds }) => idleSeconds)],
]);

/** Matches the clients that have all of the given letters. */
function createLetterCriterion(
  name: string,
  valid: RegExp,
  read: (info: ClientInfo) => string,
): Criterion {
  return {
    matches: (info, letters) => Array.from(letters).every((each) => read(info).includes(each)),
    validate(letters, option) {
      const filter = option === name ? 'provided' : option.toUpperCase();
      return valid.test(letters)
        ? null
        : `Unknown ${name} found in the ${filter} filter: ${letters}`;
    },
  };
}

/** Matches the clients with at least the given number of seconds. */
function createDurationCriterion(read: (info: ClientInfo) => number): Criterion {
  return {
    matches: (info, seconds) => read(info) >= Number(seconds),
    validate(text, option) {
      const seconds = parseInteger(text);
      if (Number.isNaN(seconds)) return `${option} is not an integer or out of range`;
      return seconds > 0 ? null : `${option} should be greater than 0`;
    },
  };
}

/** Creates the filter for the legacy form of CLIENT KILL, which takes only an address. */
export function createAddressFilter(address: string): ClientFilter {
  return { ...ALL_CLIENTS, conditions: [['addr', address]] };
}

/** Parses the options of CLIENT LIST or CLIENT KILL: those of Valkey, which include those of Redis. */
export function parseClientFilter(
  command: 'list' | 'kill',
  args: readonly string[],
): FilterOutcome {
  const filter = { ...ALL_CLIENTS, skipsCaller: command === 'kill' };
  const excludedIds = new Set<number>();
  // The last value of a repeated option applies.
  const conditions = new Map<string, string>();
  for (let i = 0; i < args.length;) {
    const option = (args[i++] ?? '').toLowerCase();
    const value = args[i++];
    if (value === undefined) return SYNTAX;
    if (option === 'id' || option === 'not-id') {
      // These options take any number of IDs, up to the next argument that is not an integer.
      const ids = [parseInteger(value)];
      while (!Number.isNaN(parseInteger(args[i] ?? ''))) ids.push(Number(args[i++]));
      if (command === 'list' && option === 'id') {
        // A single remaining argument cannot be an option with its value, so it counts as an invalid ID.
        if (Number.isNaN(ids[0]) || i === args.length - 1)
          return err('REFUSED', 'ERR Invalid client ID');
      } else if (!ids.every((id) => id > 0)) return INVALID_ID;
      if (option === 'id') filter.ids = ids;
      else for (const id of ids) excludedIds.add(id);
    } else if (option === 'skipme') {
      if (!/^(?:yes|no)$/i.test(value)) return SYNTAX;
      filter.skipsCaller = value.toLowerCase() === 'yes';
    } else {
      const criterion = CRITERIA.get(option);
      if (criterion === undefined) return SYNTAX;
      const problem = criterion.validate?.(value, option) ?? null;
      if (problem !== null) return err('REFUSED', `ERR ${problem}`);
      conditions.set(option, value);
    }
  }
  return ok({ ...filter, excludedIds, conditions: [...conditions] });
}

/** Returns the options from which `parseClientFilter` restores the ids and conditions of a filter. */
export function formatClientFilter({ ids, excludedIds, conditions }: ClientFilter): string[] {
  return [
    ...(ids === null ? [] : ['ID', ...ids.map(String)]),
    ...(excludedIds.size === 0 ? [] : ['NOT-ID', ...Array.from(excludedIds, String)]),
    ...conditions.flat(),
  ];
}

/** Checks whether a client matches every condition of the filter. */
export function matchesClientFilter(filter: ClientFilter, info: ClientInfo): boolean {
  const { ids, excludedIds, conditions, localAddress, port, tenant } = filter;
  const { session } = info;
  return (
    (tenant === null || tenant === session.tenant?.keyPrefix) &&
    !(filter.skipsInternal === true && session.isInternal) &&
    (port === null || port === session.port) &&
    (ids === null || ids.includes(session.id)) &&
    !excludedIds.has(session.id) &&
    (localAddress === null || localAddress === info.localAddress) &&
    conditions.every(([option, value]) => CRITERIA.get(option)?.matches(info, value) === true)
  );
}

/** Returns NaN if the text is not a 64-bit integer. Values beyond 53 bits are rounded, but no id is that large. */
function parseInteger(text: string): number {
  return /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? Number(text) : Number.NaN;
}
