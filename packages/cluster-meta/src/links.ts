// A link is a connection that one component needs to another, now or after a failover or a repair.
import { explainTlsError, groupBy } from '@undermoon/runtime';
import { getControlAddress } from './control-address.ts';
import {
  AMOUNT,
  arrayOf,
  BOOLEAN,
  type JsonCodec,
  type JsonOutcome,
  namedObject,
  nullable,
  objectOf,
  omissible,
  oneOf,
  readJsonText,
  scalar,
} from './json/form.ts';

/** What listens at the end of a link: one of a proxy's four ports, a Redis server, a broker or an etcd member. */
export type LinkPort =
  | 'control'
  | 'cluster'
  | 'standalone'
  | 'replica'
  | 'redis'
  | 'broker'
  | 'etcd';

/** The end of a link. */
export interface LinkTarget {
  readonly port: LinkPort;
  /** The address under which the proxy, Redis server or broker is known, or the name of the etcd member. */
  readonly name: string;
  /** The `host:port` to connect to. That of a broker may be a URL. */
  readonly address: string;
}

/** Why a link does not work. With `rejected`, the connection was accepted, and then closed or given an error reply. With `files`, the target is out of file descriptors. */
export interface LinkError {
  readonly kind:
    | 'refused'
    | 'timeout'
    | 'unreachable'
    | 'dns'
    | 'tls'
    | 'login'
    | 'rejected'
    | 'files';
  readonly message: string;
}

/** The outcome of checking a link once. */
export interface LinkResult extends LinkTarget {
  /** `null` if the link works. */
  readonly error: LinkError | null;
  /** How far the target's clock is at least ahead of the source's, or behind if negative. Absent if not measured. */
  readonly clockOffsetMs?: number | undefined;
  /** The target is one of the source's Redis servers, and its disk is full or nearly so. Absent if unknown. */
  readonly isDiskFull?: boolean | undefined;
}

/** A link whose last check failed. */
export interface BrokenLink extends LinkTarget {
  readonly error: LinkError;
  /** The time from the start of the first failed check to the end of the latest. */
  readonly failingForMs: number;
  /** For a client port: the coordinator holds the proxy at fault, and votes for moving its masters. */
  readonly isBlamed?: boolean | undefined;
}

/** A component that opens connections. */
export interface LinkSource {
  readonly kind: 'proxy' | 'coordinator' | 'broker';
  /** The address of a proxy or a broker, or the reporter ID of a coordinator. */
  readonly name: string;
}

/** The broken links of one component. Those that work are not listed. */
export interface LinkReport extends LinkSource {
  readonly links: readonly BrokenLink[];
  /** Present while the component cannot read data of a newer release: what it cannot read. */
  readonly upgradeReason?: string | undefined;
}

/** A proxy's reply to `UMCTL CHECKLINKS`. */
export interface LinkCheck {
  /** Its clock when it received the command, in Unix milliseconds. */
  readonly time: number;
  /** How long the checks took. */
  readonly durationMs: number;
  /** Where other hosts reach its standalone port, or `null`. */
  readonly standaloneAddress: string | null;
  readonly results: readonly LinkResult[];
}

/** The maximum number of targets in one check, and of links in one report. */
export const LINKS_MAX = 256;

/** The longest that a broker takes to check links: it connects to a proxy twice, which then tries each target twice. */
export const LINK_CHECK_MS_MAX = 10_000;

const TEXT_LENGTH_MAX = 300;

/** Returns the target for the control port or the cluster port of a proxy, for a Redis server, or for a broker. */
export function toLinkTarget(
  port: 'control' | 'cluster' | 'redis' | 'broker',
  name: string,
): LinkTarget {
  return { port, name, address: port === 'control' ? getControlAddress(name) : name };
}

/** Classifies a failure of a `RedisControlClient`, a broker client or a socket. */
export function toLinkError(failure: {
  readonly code: string;
  readonly message: string;
}): LinkError {
  const tlsProblem = explainTlsError(failure.message);
  // Node.js appends the local address of a failed socket, even if it has none.
  const reason = tlsProblem ?? failure.message.replace(/ - Local \(\S*\)/, '');
  const message = reason.slice(0, TEXT_LENGTH_MAX);
  if (tlsProblem !== null) return { kind: 'tls', message };
  const text = `${failure.code} ${message}`;
  return { kind: ERROR_KINDS.find(([pattern]) => pattern.test(text))?.[1] ?? 'rejected', message };
}

const ERROR_KINDS: readonly (readonly [RegExp, LinkError['kind']])[] = [
  [/ENOTFOUND|EAI_AGAIN/, 'dns'],
  [/CONNECT_REFUSED|ECONNREFUSED/, 'refused'],
  [/TIMEOUT|ETIMEDOUT/, 'timeout'],
  [/AUTH_|NOAUTH|WRONGPASS|UNAUTHORIZED/, 'login'],
  [/\bTLS\b|\bSSL\b/, 'tls'],
  [/CONNECT_FAILED|UNREACH/, 'unreachable'],
];

/**
 * Estimates how far another clock is ahead from one exchange, as NTP does. The result is reduced by the uncertainty of
 * half the round trip, so that a slow reply never looks like a wrong clock.
 */
export function estimateClockOffset(
  sentAt: number,
  remoteTime: number,
  roundTripMs: number,
): number {
  return Math.round(
    Math.max(0, remoteTime - sentAt - roundTripMs) + Math.min(0, remoteTime - sentAt),
  );
}

/** Remembers since when the links of one component have been failing. Times are monotonic milliseconds. */
export class LinkTracker {
  readonly #broken = new Map<string, { readonly link: BrokenLink; readonly since: number }>();

  /** Records the outcome of a check or of regular traffic. `error` is `null` if it succeeded. */
  record(target: LinkTarget, error: LinkError | null, startedAt: number, endedAt: number): void {
    const { port, name, address } = target;
    const key = `${port} ${name}`;
    if (error === null) return void this.#broken.delete(key);
    const since = this.#broken.get(key)?.since ?? startedAt;
    const failingForMs = Math.max(0, Math.round(endedAt - since));
    this.#broken.set(key, { link: { port, name, address, error, failingForMs }, since });
  }

  /** Checks whether a link is broken. */
  has({ port, name }: Pick<LinkTarget, 'port' | 'name'>): boolean {
    return this.#broken.has(`${port} ${name}`);
  }

  /** Forgets the links that are no longer needed. */
  retain(isNeeded: (target: LinkTarget) => boolean): void {
    for (const [key, { link }] of this.#broken) if (!isNeeded(link)) this.#broken.delete(key);
  }

  /** Lists at most `LINKS_MAX` broken links, those that failed first. */
  list(): BrokenLink[] {
    return [...this.#broken.values()].slice(0, LINKS_MAX).map(({ link }) => link);
  }
}

/** The ends of a link, as far as blame depends on them. */
export interface LinkEnds {
  readonly from: { readonly host: string };
  readonly to: { readonly name: string; readonly host: string };
}

/** Broken links that probably have one cause. */
export interface LinkFault<Link extends LinkEnds> {
  /** `path` means that the links do not tell which end is at fault. */
  readonly culprit: 'source' | 'target' | 'path';
  readonly links: readonly [Link, ...Link[]];
}

/** Groups links by their likely cause: a target that several hosts cannot reach, or a host that cannot reach several. */
export function findLinkFaults<Link extends LinkEnds>(links: readonly Link[]): LinkFault<Link>[] {
  const faults: LinkFault<Link>[] = [];
  const blame = (
    candidates: readonly Link[],
    culprit: LinkFault<Link>['culprit'],
    getKey: (link: Link) => string,
    getOtherHost: ((link: Link) => string) | null,
  ): Link[] =>
    [...groupBy(candidates, getKey).values()].flatMap((group) => {
      if (getOtherHost !== null && new Set(group.map(getOtherHost)).size < 2) return group;
      faults.push({ culprit, links: group });
      return [];
    });
  const rest = blame(
    links,
    'target',
    ({ to }) => to.name,
    ({ from }) => from.host,
  );
  const single = blame(
    rest,
    'source',
    ({ from }) => from.host,
    ({ to }) => to.host,
  );
  blame(single, 'path', ({ to }) => to.name, null);
  return faults;
}

const TEXT = scalar(
  (value) => (typeof value === 'string' && value.length <= TEXT_LENGTH_MAX ? value : null),
  `a string of at most ${TEXT_LENGTH_MAX} characters`,
  { type: 'string' },
);
const OFFSET = scalar(
  (value) => (typeof value === 'number' && Number.isFinite(value) ? value : null),
  'a number',
  { type: 'number' },
);
const TARGET_FIELDS = {
  port: ['port', oneOf(['control', 'cluster', 'standalone', 'replica', 'redis', 'broker', 'etcd'])],
  name: ['name', TEXT],
  address: ['address', TEXT],
} as const;
const ERROR = namedObject<LinkError>('LinkError', {
  kind: [
    'kind',
    oneOf(['refused', 'timeout', 'unreachable', 'dns', 'tls', 'login', 'rejected', 'files']),
  ],
  message: ['message', TEXT],
});

/** The JSON form of a list of targets. */
export const LINK_TARGETS_CODEC: JsonCodec<readonly LinkTarget[]> = arrayOf(
  objectOf<LinkTarget>(TARGET_FIELDS),
  LINKS_MAX,
);

/** The JSON form of a `LinkReport`. */
export const LINK_REPORT_CODEC: JsonCodec<LinkReport> = namedObject<LinkReport>('LinkReport', {
  kind: ['kind', oneOf(['proxy', 'coordinator', 'broker'])],
  name: ['name', TEXT],
  links: [
    'links',
    arrayOf(
      objectOf<BrokenLink>({
        ...TARGET_FIELDS,
        error: ['error', ERROR],
        failingForMs: ['failing_for_ms', AMOUNT],
        isBlamed: ['blamed', omissible(BOOLEAN)],
      }),
      LINKS_MAX,
    ),
  ],
  upgradeReason: ['upgrade_reason', omissible(TEXT)],
});

const CHECK = objectOf<LinkCheck>({
  time: ['time', AMOUNT],
  durationMs: ['duration_ms', AMOUNT],
  standaloneAddress: ['standalone_address', nullable(TEXT)],
  results: [
    'results',
    arrayOf(
      objectOf<LinkResult>({
        ...TARGET_FIELDS,
        error: ['error', nullable(ERROR)],
        clockOffsetMs: ['clock_offset_ms', omissible(OFFSET)],
        isDiskFull: ['disk_full', omissible(BOOLEAN)],
      }),
      LINKS_MAX,
    ),
  ],
});

/** Encodes the argument of `UMCTL CHECKLINKS`. */
export function encodeLinkTargets(targets: readonly LinkTarget[]): string {
  return JSON.stringify(LINK_TARGETS_CODEC.write(targets));
}

/** Parses the argument of `UMCTL CHECKLINKS`. */
export function parseLinkTargets(text: string): JsonOutcome<readonly LinkTarget[]> {
  return readJsonText(LINK_TARGETS_CODEC, text);
}

/** Encodes the reply to `UMCTL CHECKLINKS`, which is JSON in a bulk string. */
export function encodeLinkCheck(check: LinkCheck): string {
  return JSON.stringify(CHECK.write(check));
}

/** Parses the reply to `UMCTL CHECKLINKS`. */
export function parseLinkCheck(text: string): JsonOutcome<LinkCheck> {
  return readJsonText(CHECK, text);
}

const PORT_NAMES: Readonly<Record<LinkPort, string>> = {
  control: 'the control port of proxy',
  cluster: 'the cluster port of proxy',
  standalone: 'the standalone port of proxy',
  replica: 'the replica port of proxy',
  redis: 'Redis server',
  broker: 'broker',
  etcd: 'etcd member',
};

/** Names the end of a link, as in `the control port of proxy h:6001 (h:16001)` or `Redis server h:7001`. */
export function describeLinkTarget({ port, name, address }: LinkTarget): string {
  return `${PORT_NAMES[port]} ${name}${name === address ? '' : ` (${address})`}`;
}

/** Describes a broken link, as in `proxy a:6001 cannot reach Redis server b:7001: no connection within 1200 ms`. */
export function describeLink({ kind, name }: LinkSource, link: BrokenLink): string {
  return `${kind} ${name} cannot reach ${describeLinkTarget(link)}: ${link.error.message}`;
}

/** Returns the message of a `files` error. `limit` is the proxy's open file limit, or 0 if that is unknown. */
export function describeFileShortage(limit: number): string {
  return `it is out of file descriptors${limit === 0 ? '' : ` (its open file limit is ${limit})`}`;
}
