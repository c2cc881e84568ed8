// The lines of the reply to UMCTL MIGRATIONS.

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
  /** Why the migration is stalled. Empty while it makes progress. */
  readonly problem: string;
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

function parsePair(pair: string): [string, string] {
  const [name = '', value = ''] = pair.split('=', 2);
  return [name, value];
}
