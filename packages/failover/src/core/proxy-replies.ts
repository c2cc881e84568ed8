import { isUnknownSubcommand, type Heartbeat, type MigrationTask } from '@undermoon/cluster-meta';
import { parseHeartbeat, parseMigrationTask } from '@undermoon/cluster-meta';
import { ok, err, type Outcome } from '@undermoon/runtime';
import type { PushReply } from './event.ts';

/** The reason a proxy rejected metadata. */
export type PushErrorCode =
  | 'PROXY_RESTARTED'
  | 'PROXY_NOT_MY_META'
  | 'PROXY_TRY_AGAIN'
  | 'PROXY_REFUSED';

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
  if (prefix === 'WRONG_BOOT_ID') return err('PROXY_RESTARTED', text);
  if (prefix === 'ERR_NOT_MY_META') return err('PROXY_NOT_MY_META', text);
  return err(prefix === 'TRY_AGAIN' ? 'PROXY_TRY_AGAIN' : 'PROXY_REFUSED', text);
}

/** Parses the reply to HEARTBEAT. The value is `null` for a proxy of undermoon 0.6.2, which lacks the command. */
export function parseProbeReply(
  text: string,
  isError: boolean,
): Outcome<Heartbeat | null, 'PROXY_REFUSED' | 'PROXY_BAD_REPLY' | 'UNKNOWN_VALUE'> {
  if (isError) return isUnknownSubcommand(text) ? ok(null) : err('PROXY_REFUSED', text);
  const heartbeat = parseHeartbeat(text);
  if (heartbeat.ok) return heartbeat;
  return heartbeat.code === 'UNKNOWN_VALUE'
    ? err(heartbeat.code, heartbeat.message)
    : err('PROXY_BAD_REPLY', `invalid heartbeat: ${heartbeat.message}`);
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
