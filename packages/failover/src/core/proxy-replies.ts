import type { Epoch, MigrationTask } from '@undermoon/cluster-meta';
import { parseEpoch, parseMigrationTask } from '@undermoon/cluster-meta';
import type { Outcome } from '@undermoon/runtime';
import { ok, err } from '@undermoon/runtime';
import type { PushReply } from './event.ts';

/** The reason a proxy rejected metadata. */
export type PushErrorCode = 'PROXY_NOT_MY_META' | 'PROXY_TRY_AGAIN' | 'PROXY_REFUSED';

const INFOMGR_TASKS_MAX = 16_384;

/** Parses a non-error reply to SETREPL or SETCLUSTER. Any text other than `OK` is a success with a warning. */
export function parsePushReply(value: unknown): PushReply {
  return typeof value === 'string' && value !== 'OK'
    ? { kind: 'warning', text: value }
    : { kind: 'ok' };
}

/** Parses an error reply to SETREPL or SETCLUSTER. `OLD_EPOCH` counts as success. */
export function parsePushError(text: string): Outcome<PushReply, PushErrorCode> {
  const prefix = text.split(' ', 1)[0];
  if (prefix === 'OLD_EPOCH') return ok({ kind: 'old' });
  if (prefix === 'ERR_NOT_MY_META') return err('PROXY_NOT_MY_META', text);
  return err(prefix === 'TRY_AGAIN' ? 'PROXY_TRY_AGAIN' : 'PROXY_REFUSED', text);
}

/** Parses the reply to GETEPOCH. Returns `null` if it is invalid. */
export function parseEpochReply(value: unknown): Epoch | null {
  return parseEpoch(value);
}

/** Parses the reply to LEASE. Returns `null` if it is not a token. */
export function parseLeaseToken(value: unknown): number | null {
  const token = typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : 0;
  return token === 0 ? null : token;
}

/** Parses the reply to INFOMGR. One invalid element invalidates the entire reply. */
export function parseFinishedTasks(
  value: unknown,
): Outcome<readonly MigrationTask[], 'PROXY_BAD_REPLY'> {
  if (!Array.isArray(value)) return err('PROXY_BAD_REPLY', 'INFOMGR: expected an array');
  if (value.length > INFOMGR_TASKS_MAX) {
    return err('PROXY_BAD_REPLY', `INFOMGR: more than ${INFOMGR_TASKS_MAX} tasks`);
  }
  const tasks: MigrationTask[] = [];
  for (const element of value as unknown[]) {
    const task = typeof element === 'string' ? parseMigrationTask(element) : null;
    if (task === null || !task.ok) {
      return err('PROXY_BAD_REPLY', `INFOMGR: ${task?.message ?? 'expected bulk strings'}`);
    }
    tasks.push(task.value);
  }
  return ok(tasks);
}
