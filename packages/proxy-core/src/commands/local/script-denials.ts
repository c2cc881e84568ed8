// The servers deny the commands of scripts, so those entries of ACL LOG come from the servers' logs.
//
// Scripts run there as mirrors: ACL users that the proxy creates with a client's permissions.
import { getReplyItems, getReplyText, type RespValue, scanReply } from '@undermoon/resp';
import type { DenialEntry } from '../../auth/denial-log.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { hideMirrorName, MIRROR_PREFIX } from '../../protocol/script-user.ts';
import type { ProxyContext } from '../../request/context.ts';
import { getOwnServers } from '../../routing/routing-table.ts';
import { decodeValue } from '../../protocol/decode-value.ts';

const REASONS = ['command', 'key', 'channel'] as const;

/**
 * Sends `ACL LOG <argument>` to the proxy's own servers, and passes the denials of its users' scripts to `callback`.
 * The log is a diagnostic aid, so a server that fails is left out. Without restricted users, no server is queried and
 * the call is synchronous.
 */
export function queryScriptDenials(
  { clock, dedicated, options, owners }: ProxyContext,
  argument: string,
  callback: (entries: readonly DenialEntry[]) => void,
): void {
  const servers = options.users.list().some(({ acl }) => !acl.isUnrestricted)
    ? getOwnServers(owners)
    : [];
  const entries: DenialEntry[] = [];
  let remaining = servers.length;
  if (remaining === 0) callback(entries);
  for (const address of servers) {
    sendTextCommand(dedicated.control(address), ['ACL', 'LOG', argument], (text) => {
      entries.push(...decodeItems(text).flatMap((item) => parseEntry(item, clock.now()) ?? []));
      if (--remaining === 0) callback(entries);
    });
  }
}

function decodeItems(text: string | null): readonly RespValue[] {
  const bytes = Buffer.from(`${text ?? '*0'}\r\n`, 'latin1');
  // A reply of many megabytes is truncated.
  if (scanReply(bytes, 0, bytes.length) < 0) return [];
  const reply = decodeValue(bytes);
  return getReplyItems(reply);
}

/** Parses an entry of a server's ACL LOG. Returns `null` unless a mirror was denied something in a script. */
function parseEntry(entry: RespValue, nowMs: number): DenialEntry | null {
  const items = getReplyItems(entry);
  const read = (name: string): string => {
    const index = items.findIndex((item, i) => i % 2 === 0 && getReplyText(item) === name);
    const value = index < 0 ? undefined : items[index + 1];
    if (value?.type === 'integer') return String(value.value);
    return value?.type === 'bulk' ? value.value.toString('latin1') : '';
  };
  const reason = REASONS.find((each) => each === read('reason'));
  const username = read('username');
  if (reason === undefined || read('context') !== 'lua' || !username.startsWith(MIRROR_PREFIX))
    return null;
  const updatedMs = nowMs - Number(read('age-seconds')) * 1000;
  return {
    // Redis 7.0 has neither an id nor timestamps.
    id: Number(read('entry-id')),
    count: Number(read('count')),
    reason,
    context: 'lua',
    object: read('object'),
    username: Buffer.from(hideMirrorName(username), 'latin1'),
    client: hideMirrorName(read('client-info')),
    createdMs: Number(read('timestamp-created')) || updatedMs,
    updatedMs,
  };
}
