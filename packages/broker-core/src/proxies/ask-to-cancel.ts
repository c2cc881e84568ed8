import { encodeMigrationTask, type MigrationTask } from '@undermoon/cluster-meta';
import { askProxy } from './ask-proxy.ts';

/**
 * The answer of a migration's source that was asked to give it up. `cancelled`: it still has the slots, and has
 * promised to keep them. `committed`: it has handed them over. `unknown`: there was no such answer.
 */
export type CancelAnswer = 'cancelled' | 'committed' | 'unknown';

/** Asks the source proxy of a migration: `UMCTL CANCELMGR`. */
export async function askToCancel(
  task: MigrationTask,
  controlPassword: string | null = null,
): Promise<CancelAnswer> {
  const { tag } = task.slots;
  if (tag.kind === 'none') return 'unknown';
  const words = encodeMigrationTask(task).split(' ');
  const order = ['UMCTL', 'CANCELMGR', ...words];
  const reply = await askProxy(tag.meta.srcProxyAddress, order, controlPassword);
  const text = reply.ok && reply.value.type === 'simple' ? reply.value.value : null;
  if (text === 'CANCELLED') return 'cancelled';
  return text === 'COMMITTED' ? 'committed' : 'unknown';
}
