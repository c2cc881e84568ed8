// What the plan of a cluster's second shard says about the scripts that have run on the first.
import type { SpreadScript } from '@undermoon/cluster-meta';
import { formatBytes, nameSome } from '@undermoon/runtime';

import type { Context } from '../context.ts';
import { fetchSpreadReports } from '../keys/spread-reports.ts';

/** The worst first. */
const EFFECTS: readonly SpreadScript['effect'][] = ['keyspace', 'too-large', 'copies', 'computes'];
const WARNINGS_MAX = 20;

export async function warnOfScripts(context: Context, cluster: string): Promise<string[]> {
  const { reports, failure } = await fetchSpreadReports(context, cluster);
  const warnings = describeScripts(
    reports.flatMap(({ scripts }) => scripts),
    cluster,
  );
  if (failure === null) return warnings;
  const unknown = `It is not known for every proxy which scripts would be refused or slow on several shards: ${failure}.`;
  return [...warnings, unknown];
}

/** Returns one warning for the scripts with the same effect and rule. */
function describeScripts(scripts: readonly SpreadScript[], cluster: string): string[] {
  const sorted = scripts.toSorted(
    (a, b) => EFFECTS.indexOf(a.effect) - EFFECTS.indexOf(b.effect) || b.bytes - a.bytes,
  );
  const worst = [...Map.groupBy(sorted, ({ name }) => name).values()].flatMap(
    (own) => own[0] ?? [],
  );
  const groups = [...Map.groupBy(worst, ({ effect, prefix }) => `${effect} ${prefix}`).values()];
  const warnings = groups.slice(0, WARNINGS_MAX).flatMap((own) => {
    const [first] = own;
    if (first === undefined) return [];
    const names = nameSome(own.map(({ name }) => name));
    return `${own.length === 1 ? 'Script' : 'Scripts'} ${names} ${describeEffect(first)}. ${describeFix(first, cluster)}.`;
  });
  const leftOut = groups.slice(WARNINGS_MAX).flat().length;
  return leftOut === 0 ? warnings : [...warnings, `${leftOut} more scripts are affected.`];
}

function describeEffect({ effect, key, bytes }: SpreadScript): string {
  if (effect === 'keyspace')
    return 'would be refused, for a command on all keys such as KEYS or SCAN';
  const copy = `"${key}" (now ${formatBytes(bytes)})`;
  if (effect === 'too-large') return `would be refused, for having to copy ${copy} between shards`;
  if (effect === 'copies') return `would copy ${copy} between shards in every call`;
  const example = key === null ? '' : ` along with "${key}"`;
  return `may use undeclared keys${example}. For one of another shard, a call would run twice and lock its shard, or fail without effect in MULTI`;
}

function describeFix({ effect, prefix }: SpreadScript, cluster: string): string {
  if (effect === 'keyspace')
    return 'First take that command out, or move the application to database 1';
  return prefix === null
    ? 'First give the keys the same {tag}, or move the application to database 1'
    : `To keep the keys on one shard, first run "undermoon cluster prefix add ${cluster} ${prefix}"`;
}
