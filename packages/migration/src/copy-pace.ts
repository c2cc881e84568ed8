/** How many commands of others than the copy a server had executed at a moment, by its own clock. */
export interface ServerLoad {
  readonly commands: number;
  /** Of all commands, how many it says to have executed per second in the last moments. */
  readonly lately: number;
  readonly atUs: number;
}

/** How fast a copy may be, so that the clients of both servers are not slowed down too much. */
export interface Pace {
  /** Null: there is no limit. */
  readonly bytesPerSecond: number | null;
  /** The share of their usual throughput that clients had during the copy, averaged over the last rounds. */
  readonly kept: number;
}

export const FREE_PACE: Pace = { bytesPerSecond: null, kept: 1 };

/** If others send fewer commands per second than this, the copy disturbs nobody. */
export const QUIET_RATE = 500;
/** Clients should keep a share between these two. Within them the pace is not changed. */
const KEPT_LOW = 0.85;
const KEPT_HIGH = 0.92;
/** A copy must end some day, however busy the servers are. */
const BYTES_PER_SECOND_MIN = 4_000_000;
/** Where clients are, a copy begins with this, and gets faster if they do not suffer. */
const SLOW_PACE: Pace = { bytesPerSecond: BYTES_PER_SECOND_MIN, kept: 1 };
const GROWTH = 1.5;
const CUT_MOST = 0.5;
/** Answers that are late by less than this count as in time. */
const SLACK_MS = 0.1;

/** The number of commands per second between two moments. */
export function rateOf(from: ServerLoad, to: ServerLoad): number {
  const seconds = (to.atUs - from.atUs) / 1e6;
  return seconds <= 0 ? 0 : Math.max(0, to.commands - from.commands) / seconds;
}

export function isQuiet(services: readonly Service[]): boolean {
  return services.every(({ rate }) => rate < QUIET_RATE);
}

/** The pace to begin with, where the two servers did this before. */
export function firstPace(services: readonly Service[]): Pace {
  return isQuiet(services) ? FREE_PACE : SLOW_PACE;
}

/** What a server did for others than the copy in a span of time. */
export interface Service {
  /** Commands per second. */
  readonly rate: number;
  /** How long a small question took on average. */
  readonly answerMs: number;
}

/** How each server did beside the copy, and while the copy rested. */
export interface PaceRound {
  readonly busy: readonly Service[];
  readonly resting: readonly Service[];
  /** How many bytes the copy wrote per second. */
  readonly bytesPerSecond: number;
}

/** Chooses the next pace after a round. */
export function nextPace(pace: Pace, { busy, resting, bytesPerSecond }: PaceRound): Pace {
  const shares = resting.map((service, index) => keptOf(busy[index] ?? service, service));
  const kept = (pace.kept + Math.min(1, ...shares)) / 2;
  const limit = pace.bytesPerSecond;
  // What clients kept at the old pace says nothing for the new one, which has to prove itself.
  if (kept >= KEPT_HIGH && limit !== null)
    return { kept: KEPT_LOW, bytesPerSecond: limit * GROWTH };
  if (kept >= KEPT_LOW) return { kept, bytesPerSecond: limit };
  // Clients have come in the middle of a free copy, which may be twenty times as fast as they can bear.
  if (limit === null) return SLOW_PACE;
  const written = Math.min(limit, bytesPerSecond);
  const cut = written * Math.max(CUT_MOST, kept / KEPT_HIGH);
  return { kept, bytesPerSecond: Math.max(BYTES_PER_SECOND_MIN, cut) };
}

/**
 * The share that clients keep of what they have while the copy rests. Those that do not ask for all that they could get lose no commands,
 * but wait longer for each.
 */
function keptOf(busy: Service, resting: Service): number {
  if (resting.rate < QUIET_RATE) return 1;
  return Math.min(busy.rate / resting.rate, (resting.answerMs + SLACK_MS) / busy.answerMs);
}
