// The key prefixes are a setting that moves keys, so it has an operation of its own.
import { changeKeyPrefixes, type ClusterOptions, type SettingsPlan } from '@undermoon/admin';
import { formatPrefixes, parsePrefixes } from '@undermoon/cluster-meta';

type Change = SettingsPlan['changes'][number];

export const PREFIX_SETTING = 'key_prefixes';

/** Returns the change, if any, that gives a cluster the prefixes of a point. */
export function findPrefixChanges(
  archived: readonly string[],
  current: readonly string[],
  hasKeys: boolean,
): Pick<SettingsPlan, 'changes' | 'risks'> {
  const [from, to] = [formatPrefixes(current), formatPrefixes(archived)];
  if (from === to) return { changes: [], risks: [] };
  const removed = current.filter((prefix) => !archived.includes(prefix));
  const risk = `The keys ${formatPrefixes(removed)} will no longer share a slot, which job queues need.`;
  return {
    changes: [{ name: PREFIX_SETTING, from: from || null, to: to || null }],
    risks: hasKeys && removed.length > 0 ? [risk] : [],
  };
}

/** Returns a warning if keys that shared a slot at the point will not in the cluster. */
export function describeMissingPrefixes(
  archived: readonly string[],
  current: readonly string[],
): string[] {
  const missing = archived.filter((prefix) => !current.some((one) => prefix.startsWith(one)));
  if (missing.length === 0) return [];
  return [
    `the keys ${formatPrefixes(missing)} shared a slot in the backup, but the cluster has no such rule. Pass options.settings, or run "undermoon cluster prefix add"`,
  ];
}

/** Carries out a change from `findPrefixChanges`, and waits until the keys have moved. */
export async function restorePrefixes(target: ClusterOptions, { from, to }: Change): Promise<void> {
  const [remove, add] = [from, to].map((text) => parsePrefixes(text ?? '') ?? []);
  await changeKeyPrefixes({ ...target, remove, add });
}
