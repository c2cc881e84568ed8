import { groupBy } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';

import { createFinding, type Finding } from '../problem.ts';
import { sum } from '../collect/rates.ts';
import { nameShards } from '../describe/shard-texts.ts';
import type { SurveyedProxy } from '../collect/survey-proxies.ts';

/** Reports the slots that are not known to be served, from what the proxies say. It needs no broker. */
export function findDownSlots(
  proxies: readonly (Pick<SurveyedProxy, 'cluster' | 'slotCount' | 'unavailableSlots'> &
    Partial<Pick<SurveyedProxy, 'nodes'>>)[],
): Finding[] {
  return [...groupBy(proxies, ({ cluster }) => cluster)].flatMap(([cluster, members]) => {
    const down = Math.max(...members.map(({ unavailableSlots = 0 }) => unavailableSlots));
    const silent = SLOT_COUNT - sum(members.map(({ slotCount = 0 }) => slotCount));
    if (cluster === null || (down === 0 && silent <= 0)) return [];
    const nodes = members.flatMap((member) => member.nodes ?? []);
    const led = new Set(nodes.flatMap(({ role, shard }) => (role === 'master' ? shard : [])));
    const ids = new Set(nodes.flatMap(({ shard }) => (led.has(shard) ? [] : (shard ?? []))));
    const named = ids.size === 0 ? '' : ` (${nameShards([...ids].map((id) => ({ id })))})`;
    const findings = [
      ...(down > 0 ? [`the proxies report that ${down} of ${SLOT_COUNT} slots are down`] : []),
      ...(silent > 0 ? [`the owners of ${silent} slots cannot be queried${named}`] : []),
    ];
    return createFinding('SLOTS_DOWN', 'critical', cluster, {
      cluster,
      message: `cluster ${cluster} cannot fail over, and ${findings.join('; ')}`,
    });
  });
}
