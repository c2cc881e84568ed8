import type { NodeProbe } from '../node-probe.ts';

/** The progress of a slot migration, as a proxy reports it. */
export interface MigrationProgress {
  /** The address of the source Redis server. `to` is the destination. */
  readonly from: string;
  readonly to: string;
  readonly state: string;
  /** Estimated progress from 0 to 1. It reaches 1 only after the handover. */
  readonly done: number;
  readonly keys: number;
  readonly bytes: number;
  readonly lagBytes: number;
  /** `source` or `destination` if that side runs undermoon 0.6; otherwise empty. */
  readonly legacy: string;
  /** The latest problem that delayed the migration; usually empty. */
  readonly problem: string;
}

/** Fetches a proxy's outgoing migrations, and those incoming from undermoon 0.6. Empty if it does not reply. */
export async function fetchMigrationProgress(
  probe: NodeProbe,
): Promise<readonly MigrationProgress[]> {
  const text = await probe.queryText('UMCTL', 'MIGRATIONS');
  return (text ?? '')
    .split('\n')
    .filter((line) => line.includes('phase='))
    .map(parseMigrationProgress);
}

/** Parses a line of `name=value` pairs. Only the last value, `problem`, may contain spaces. */
export function parseMigrationProgress(line: string): MigrationProgress {
  const [head = '', problem = ''] = line.split(' problem=');
  const fields = new Map(head.split(' ').map(parsePair));
  const readNumber = (name: string): number => Number(fields.get(name) ?? 0) || 0;
  const phase = fields.get('phase') ?? '';
  const copied = estimateCopiedFraction({
    keysListed: readNumber('listed'),
    keysTotal: readNumber('total'),
    bytesSent: readNumber('bytes'),
    largeBytesLeft: readNumber('large'),
  });
  return {
    from: fields.get('from') ?? '',
    to: fields.get('to') ?? '',
    state: phase === 'handed-over' ? 'handed over' : phase,
    done: phase === 'handed-over' ? 1 : copied,
    keys: readNumber('keys'),
    bytes: readNumber('bytes'),
    lagBytes: readNumber('lag'),
    legacy: fields.get('legacy') ?? '',
    problem,
  };
}

/** Estimates an unfinished transfer, from 0 to 0.99. Large values come last and may be most of the data. */
export function estimateCopiedFraction(
  copy: Readonly<Record<'keysListed' | 'keysTotal' | 'bytesSent' | 'largeBytesLeft', number>>,
): number {
  const { keysListed, keysTotal, bytesSent, largeBytesLeft } = copy;
  const sent = largeBytesLeft === 0 ? 1 : bytesSent / (bytesSent + largeBytesLeft);
  return Math.min(0.99, (sent * keysListed) / Math.max(1, keysTotal));
}

/** Picks the report about one migration. If the source runs undermoon 0.6, the destination's is preferred. */
export function findMigrationProgress(
  reports: readonly MigrationProgress[],
  from: string,
  to: string,
): MigrationProgress | null {
  const own = reports.filter((report) => report.from === from && report.to === to);
  return own.find(({ legacy }) => legacy === 'source') ?? own[0] ?? null;
}

/** Explains that one side of a migration runs undermoon 0.6. */
export function describeLegacyPeer({ to, legacy }: MigrationProgress): string {
  return legacy === 'source'
    ? `slots for ${to} come from undermoon 0.6, which transfers ownership before the keys; this migration cannot be paused, throttled or cancelled`
    : `slots for ${to} go to undermoon 0.6; the source proxy drives both sides of the migration`;
}

/** Describes the latest problem of a migration. */
export function describeMigrationProblem({ to, problem }: MigrationProgress): string {
  return `migration to ${to} was delayed: ${problem}`;
}

function parsePair(pair: string): [string, string] {
  const [name = '', value = ''] = pair.split('=', 2);
  return [name, value];
}
