// Judges the text output of `undermoon status` against what was done to the cluster and what its clients saw.
import type { ToolRun } from '../run-tool.ts';
import type { Fault, RoundPlan } from './plan.ts';

/** `status` must report clients that fail for longer than this. */
export const OUTAGE_MS = 10_000;
const NAMED_SHARE_MIN = 0.9;
/** Many problems mention a host, so these faults must be named by their part of it. */
const HOST_PARTS: Partial<Record<Fault, string>> = { 'full disk': 'disk', 'wrong clock': 'clock' };

export type StatusRun = Pick<ToolRun, 'code' | 'stdout'>;

/** One client's reads or writes of one shard, all of which have failed since some time. */
export interface Outage {
  /** Identifies the client, the operation and the shard. */
  readonly name: string;
  readonly shard: number;
  /** When the first failed attempt started, in `performance.now()` time. */
  readonly since: number;
  readonly error: string;
}

export interface Violation {
  readonly kind: 'unreported-outage' | 'false-margin' | 'no-recovery';
  readonly detail: string;
}

export interface RoundResult {
  readonly isNamed: boolean;
  readonly violations: readonly Violation[];
}

/** Lists the messages of the problems with some severities, without their fixes. */
function listProblems({ stdout }: StatusRun, severities = 'critical|warning'): string[] {
  const pattern = new RegExp(`^(?:${severities}) +(.*(?:\\n +.*)*)`, 'gm');
  return [...stdout.matchAll(pattern)].map(([, text = '']) =>
    text.replace(/\n +(?:now|fix): [^]*/, '').replaceAll(/\s+/g, ' '),
  );
}

/**
 * Checks that `status` exits non-zero, and that its problems name every shard with a long outage.
 * @param outages Those that lasted until after `status` had exited.
 */
export function checkOutages(
  status: StatusRun,
  startedAt: number,
  outages: readonly Outage[],
): Violation | null {
  const text = listProblems(status).join('\n');
  const lists = text.match(/\bshards? \d+(?:(?:, | and )\d+\b(?![.:]\d| more))*/g) ?? [];
  const named = new Set(lists.join().match(/\d+/g)?.map(Number));
  const namesAll = /\b(?:every shard|all (?:\d+ )?shards)\b/.test(text);
  const missed = outages.find(
    ({ since, shard }) =>
      startedAt - since > OUTAGE_MS && (status.code === 0 || !(namesAll || named.has(shard))),
  );
  if (missed === undefined) return null;
  const defect = status.code === 0 ? 'exits with 0' : 'does not name the shard';
  return { kind: 'unreported-outage', detail: `${describe(missed)}, but status ${defect}` };
}

/** Checks whether `status` says that any host can fail. */
export function claimsMargin({ stdout }: StatusRun): boolean {
  return /^margin +any (?:one host|two hosts) can fail/m.test(stdout);
}

/** Checks that the loss of a host has left no outage, apart from those that the fault had already caused. */
export function checkHostLoss(
  before: readonly Outage[],
  after: readonly Outage[],
): Violation | null {
  const added = after.find(({ name }) => !before.some((outage) => outage.name === name));
  if (added === undefined) return null;
  return { kind: 'false-margin', detail: `any host could fail, but then ${describe(added)}` };
}

/**
 * Checks whether one problem names the target: a host by its address; a process by an address that it listens on, or by
 * its kind and host; a port by its host and number; and a link by its source as well.
 * @param isHarmless The fault affects neither clients nor a copy of the data, so an `info` is enough.
 */
export function namesTarget(
  status: StatusRun,
  { target, fault }: Pick<RoundPlan, 'target' | 'fault'>,
  isHarmless: boolean,
): boolean {
  const { kind, host, ports, source } = target;
  return listProblems(status, isHarmless ? 'critical|warning|info' : undefined).some((problem) => {
    const has = (text: string): boolean =>
      new RegExp(`\\b${text.replaceAll('.', '\\.')}\\b`).test(problem);
    if (!has(host) || (source !== undefined && !has(source))) return false;
    if (kind === 'host') return has(HOST_PARTS[fault] ?? host);
    if (ports.some((port) => has(`${host}:${port}`) || has(`port ${port}`))) return true;
    const isProcess = kind !== 'port' && kind !== 'link' && kind !== 'server';
    return isProcess && has(`${kind}s?`) && has(`${host}(?!:\\d)`);
  });
}

/** Checks that `status` is healthy, with its full margin, and that no client fails. */
export function checkRecovery(status: StatusRun, outages: readonly Outage[]): Violation | null {
  const [detail] = [
    ...listProblems(status).filter((problem) => !isHistorical(problem)),
    ...(status.code === 0 ? [] : [`status exits with ${status.code}`]),
    ...(/^cluster .*: healthy/m.test(status.stdout) ? [] : ['the cluster is not healthy']),
    ...(claimsMargin(status) ? [] : ['not every host can fail']),
    ...outages.map(describe),
  ];
  return detail === undefined ? null : { kind: 'no-recovery', detail };
}

/** A possible data loss is shown for an hour, and has no fix. */
export function isHistorical(message: string): boolean {
  return /^at \S+, cluster \S+ may have lost /.test(message);
}

/** A run passes without violations, if at least 90 % of its rounds name their target. */
export function hasPassed(results: readonly RoundResult[]): boolean {
  const named = results.filter(({ isNamed }) => isNamed).length;
  return (
    named / results.length >= NAMED_SHARE_MIN &&
    results.every(({ violations }) => violations.length === 0)
  );
}

function describe({ name, error }: Outage): string {
  return `${name} fail (${error})`;
}
