// An upstream server applies its own client limits to the proxy's connections, which would defeat higher ones on the
// proxy. So they are raised. The buffer limits are never lowered, because one connection carries many clients.
import {
  findRedisSettingName,
  findServerValue,
  OUTPUT_LIMIT_SETTING,
  parseOutputLimits,
  parseRequestLimit,
} from '@undermoon/cluster-meta';

/**
 * Returns the value that the server needs for a parameter of the proxy to take effect, or `null` if it needs no change.
 * @param value A valid value.
 * @param limits The server's client limits by name, as far as it reveals them.
 */
export function findUpstreamValue(
  name: string,
  value: string,
  limits: ReadonlyMap<string, string>,
): string | null {
  const canonical = findRedisSettingName(name) ?? name;
  const current = limits.get(canonical);
  // The part of the value that is meant for the server in any case, such as the `replica` class of output limits.
  const shared = findServerValue(name, value);
  if (current === undefined) return shared;
  if (canonical === OUTPUT_LIMIT_SETTING)
    return [shared ?? [], raiseOutputLimits(current, value)].flat().join(' ') || null;
  const bytes = parseRequestLimit(value);
  if (!bytes.ok || bytes.value === Number(current)) return null;
  // This limit is lowered too, because only the server can apply it to APPEND, SETRANGE and SETBIT.
  if (canonical === 'proto-max-bulk-len') return value;
  return canonical === 'client-query-buffer-limit' && bytes.value > Number(current) ? value : null;
}

/** Returns an entry of `client-output-buffer-limit` for each class whose limits on the server are too low. */
function raiseOutputLimits(currentText: string, requestedText: string): string[] {
  const [current, requested] = [parseOutputLimits(currentText), parseOutputLimits(requestedText)];
  if (!current.ok || !requested.ok) return [];
  return (['normal', 'pubsub'] as const).flatMap((kind) => {
    const [from, to] = [current.value[kind], requested.value[kind]];
    if (from === undefined || to === undefined) return [];
    const hardBytes = pickHigher(from.hardBytes, to.hardBytes);
    // A soft limit is irrelevant to a client whose hard limit is below it.
    const softBytes = pickHigher(from.softBytes, to.softBytes || to.hardBytes);
    const softMs = softBytes === 0 ? from.softMs : Math.max(from.softMs, to.softMs);
    const isSame =
      hardBytes === from.hardBytes && softBytes === from.softBytes && softMs === from.softMs;
    return isSame ? [] : `${kind} ${hardBytes} ${softBytes} ${softMs / 1000}`;
  });
}

/** Returns the more generous of two limits, where 0 means unlimited. */
function pickHigher(one: number, other: number): number {
  return one === 0 || other === 0 ? 0 : Math.max(one, other);
}
