// CONFIG SET for the Redis settings that belong to the cluster. See docs/operations/redis-settings.md.
import { findRedisSettingName, isRedisSettingValue } from '@undermoon/cluster-meta';
import { errorReply, REPLY_OK } from '../protocol/replies.ts';
import type { ControlState } from './control-state.ts';

/** The internal command with which an event loop passes on the names and values of a client's CONFIG SET. */
export const STORE_SETTINGS = 'STORE-SETTINGS';

const NOT_STORABLE =
  'the cluster does not store this parameter: set it separately from those that it stores';
const NO_SERVER = errorReply('TRYAGAIN no Redis server of this proxy is reachable');

/**
 * Sets parameters on the local servers, which validates them, and then stores them in the broker. Resolves once the
 * other proxies that respond have applied them too. Never rejects.
 */
export async function storeRedisSettings(
  { replication, users }: ControlState,
  command: readonly Buffer[],
): Promise<Buffer> {
  const args = command.slice(1).map((arg) => arg.toString('latin1'));
  const settings: Record<string, string> = {};
  for (let i = 0; i < args.length; i += 2) {
    const [given = '', value] = args.slice(i, i + 2);
    const name = findRedisSettingName(given);
    if (name === null || !isRedisSettingValue(value)) {
      const reason = name === null ? NOT_STORABLE : 'the value is too long or not printable ASCII';
      return errorReply(
        `ERR CONFIG SET failed (possibly related to argument '${given}') - ${reason}`,
      );
    }
    settings[name] = value;
  }
  const errors = await Promise.all(
    replication.listServerSettings().map((server) => server.set(args)),
  );
  if (!errors.includes(null)) {
    const error = errors.find((text) => typeof text === 'string');
    return error === undefined ? NO_SERVER : errorReply(error);
  }
  const stored = await users.storeRedisSettings(settings);
  if (!stored.ok) {
    return errorReply(
      `${stored.code} only this proxy's servers are known to have the new values: ${stored.message}`,
    );
  }
  // A concurrent change may have won, and may have restored the very values that were stored before.
  await Promise.all(
    replication.listServerSettings().map((server) => {
      server.forget(Object.keys(settings));
      return server.apply();
    }),
  );
  return REPLY_OK;
}
