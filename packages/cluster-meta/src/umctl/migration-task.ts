import assert from 'node:assert/strict';
import type { Outcome } from '@undermoon/runtime';
import { parseClusterName } from '../cluster-name.ts';
import type { MigrationTask } from '../migration.ts';
import { quote } from '../quote.ts';
import { DEFAULT_UMCTL_LIMITS, type UmctlLimits } from './limits.ts';
import { pushTaggedSlots, readTaggedSlots } from './tagged-slots.ts';
import { catchArgsError, ArgCursor, ArgsError, type UmctlErrorCode } from './arg-cursor.ts';

/** Encodes one element of the `UMCTL INFOMGR` reply as space-separated arguments. The task must have a tag. */
export function encodeMigrationTask(task: MigrationTask): string {
  assert(task.slots.tag.kind !== 'none', 'a migration task must have a tag');
  const args: string[] = [task.clusterName];
  pushTaggedSlots(args, task.slots);
  return args.join(' ');
}

/** Parses one element of the `UMCTL INFOMGR` reply. Trailing arguments are ignored. */
export function parseMigrationTask(
  text: string,
  limits: Partial<Pick<UmctlLimits, 'argsMax'>> = {},
): Outcome<MigrationTask, UmctlErrorCode> {
  const { argsMax } = { ...DEFAULT_UMCTL_LIMITS, ...limits };
  return catchArgsError(() => {
    const cursor = new ArgCursor(text.split(' ', argsMax + 1), argsMax);
    const arg = cursor.required('cluster name');
    const clusterName = parseClusterName(arg);
    if (clusterName === null) {
      throw new ArgsError(`cluster name ${quote(arg)}: not a cluster name`);
    }
    const slots = readTaggedSlots(cursor);
    if (slots.tag.kind === 'none') throw new ArgsError('tag: not MIGRATING or IMPORTING');
    return { clusterName, slots };
  });
}
