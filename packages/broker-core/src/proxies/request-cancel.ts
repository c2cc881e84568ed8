import { encodeMigrationTask, type MigrationTask } from '@undermoon/cluster-meta';
import { sendProxyCommand, type ProxyAccess } from './proxy-command.ts';

/**
 * A source's reply to a cancel request:
 * - `cancelled`: it still owns the slots and will not hand them over.
 * - `committed`: it has already handed them over.
 * - `unknown`: it sent no such reply.
 */
export type CancelResult = 'cancelled' | 'committed' | 'unknown';

/** Sends `UMCTL CANCELMGR` to the source proxy of a migration. */
export async function requestCancel(
  task: MigrationTask,
  access: ProxyAccess = {},
): Promise<CancelResult> {
  const { tag } = task.slots;
  if (tag.kind === 'none') return 'unknown';
  const taskArgs = encodeMigrationTask(task).split(' ');
  const args = ['UMCTL', 'CANCELMGR', ...taskArgs];
  const reply = await sendProxyCommand(tag.meta.srcProxyAddress, args, access);
  const text = reply.ok && reply.value.type === 'simple' ? reply.value.value : null;
  if (text === 'CANCELLED') return 'cancelled';
  return text === 'COMMITTED' ? 'committed' : 'unknown';
}
