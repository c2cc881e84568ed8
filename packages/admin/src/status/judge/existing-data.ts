import { describeExistingData } from '@undermoon/cluster-meta';
import { createFinding, type Finding } from '../problem.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';

/** Reports a server that is not used, because that would erase its data. */
export function findExistingDataProblem(
  proxy: ProxyStatus,
  { address, existingData, slotCount }: NodeStatus,
): Finding | null {
  if (existingData === undefined) return null;
  return createFinding('SERVER_NOT_EMPTY', slotCount > 0 ? 'critical' : 'warning', address, {
    message: `${describeExistingData(existingData)}, so it is not used`,
    proxy: proxy.address,
    data: existingData,
  });
}
