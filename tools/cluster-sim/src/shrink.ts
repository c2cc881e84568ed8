import type { Rule } from './checks/rule.ts';
import { runAsync } from './run.ts';
import type { Scenario, Incident } from './scenario.ts';

/** Removes incidents and faults that are not needed to violate the same rule. */
export async function shrink(scenario: Scenario, rule: Rule): Promise<Scenario> {
  const runUntilViolation = async (
    incidents: readonly Incident[],
  ): Promise<readonly Incident[] | null> => {
    const { violation, counts } = await runAsync({ ...scenario, incidents });
    return violation?.rule === rule ? incidents.slice(0, counts.incidents + 1) : null;
  };
  let best = await runUntilViolation(scenario.incidents);
  if (best === null) throw new Error('the scenario violates no rule');
  for (let isSmaller = true; isSmaller;) {
    isSmaller = false;
    for (const candidate of smallerThan(best)) {
      const left = await runUntilViolation(candidate);
      if (left === null) continue;
      best = left;
      isSmaller = true;
      break;
    }
  }
  return { ...scenario, incidents: best };
}

/** Yields candidates with fewer incidents, then candidates with one fault removed. */
function* smallerThan(incidents: readonly Incident[]): Iterable<readonly Incident[]> {
  if (incidents.length > 1) yield incidents.slice(-1);
  for (const index of incidents.keys()) yield incidents.toSpliced(index, 1);
  for (const [index, incident] of incidents.entries()) {
    for (const at of incident.faults.keys()) {
      if (incident.faults.length === 1) break;
      yield incidents.with(index, { ...incident, faults: incident.faults.toSpliced(at, 1) });
    }
  }
}
