import { groupBy } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';

import { createProblem, type Problem } from './problem.ts';
import { sum } from './rates.ts';
import type { SurveyedProxy } from './survey-proxies.ts';

/** Reports the slots that are not known to be served, from what the proxies say. It needs no broker. */
export function findDownSlots(
  proxies: readonly Pick<SurveyedProxy, 'cluster' | 'slotCount' | 'unavailableSlots'>[],
): Problem[] {
  return [...groupBy(proxies, ({ cluster }) => cluster)].flatMap(([cluster, members]) => {
    const down = Math.max(...members.map(({ unavailableSlots = 0 }) => unavailableSlots));
    const silent = SLOT_COUNT - sum(members.map(({ slotCount = 0 }) => slotCount));
    if (cluster === null || (down === 0 && silent <= 0)) return [];
    const findings = [
      ...(down > 0 ? [`the proxies report that ${down} of ${SLOT_COUNT} slots are down`] : []),
      ...(silent > 0 ? [`the owners of ${silent} slots cannot be queried`] : []),
    ];
    return createProblem('SLOTS_DOWN', 'critical', cluster, {
      cluster,
      message: `cluster ${cluster} cannot fail over, and ${findings.join('; ')}`,
      fix: 'Restore the broker and its storage so that failover resumes, or start the proxies and Redis servers that are down',
    });
  });
}
