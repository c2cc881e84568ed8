import { addNodesToJson, addNodesUpToToJson } from '../payloads/scale.ts';

/** A change to a cluster's nodes or slots, for `BrokerClient.previewChange`. */
export type ClusterChange =
  | {
      readonly kind: 'createCluster' | 'addNodes' | 'addNodesUpTo';
      readonly name: string;
      readonly nodeNumber: number;
    }
  | {
      readonly kind: 'shrinkCluster' | 'scaleCluster';
      readonly name: string;
      readonly nodeNumber: number;
    }
  | {
      readonly kind: 'deleteFreeNodes' | 'expandCluster' | 'rebalanceCluster';
      readonly name: string;
    };

interface ChangeInput {
  readonly params: Readonly<Record<string, string | number>>;
  readonly body?: unknown;
}

/** Builds the path parameters and body for a change. `change.kind` is the route name. */
export function buildChangeInput(change: ClusterChange): ChangeInput {
  const { name } = change;
  switch (change.kind) {
    case 'createCluster':
    case 'addNodes':
      return { params: { name }, body: addNodesToJson(change) };
    case 'addNodesUpTo':
      return { params: { name }, body: addNodesUpToToJson(change) };
    case 'shrinkCluster':
    case 'scaleCluster':
      return { params: { name, nodeNumber: change.nodeNumber } };
    default:
      return { params: { name } };
  }
}
