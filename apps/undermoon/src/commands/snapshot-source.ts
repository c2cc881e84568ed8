import { usage, type Flag, type Invocation } from '../command-line.ts';

export const SNAPSHOT_FROM_FLAG: Flag = {
  name: 'snapshot-from',
  value: 'server',
  doc: '"master", "replica", or "auto": a replica unless vector sets are used (default)',
};

/** Reads `--snapshot-from`. */
export function readSnapshotSource(
  invocation: Invocation,
): 'auto' | 'master' | 'replica' | undefined {
  const text = invocation.text('snapshot-from') ?? undefined;
  if (text === undefined || text === 'auto' || text === 'master' || text === 'replica') return text;
  throw usage(`--snapshot-from: expected auto, master or replica, got ${JSON.stringify(text)}`);
}
