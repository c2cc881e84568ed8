/** Identifies a resource type and its API path. */
export interface Kind {
  /** `v1`, or `group/version`. */
  readonly apiVersion: string;
  readonly kind: string;
  /** The plural name used in URL paths. */
  readonly plural: string;
}

const kind = (apiVersion: string, name: string, plural: string): Kind => ({
  apiVersion,
  kind: name,
  plural,
});

/** The keys of `KINDS`. */
export type KindName =
  | 'configMap'
  | 'customResourceDefinition'
  | 'deployment'
  | 'event'
  | 'job'
  | 'lease'
  | 'networkPolicy'
  | 'node'
  | 'persistentVolumeClaim'
  | 'pod'
  | 'podDisruptionBudget'
  | 'role'
  | 'roleBinding'
  | 'secret'
  | 'service'
  | 'serviceAccount'
  | 'statefulSet';

/** The built-in Kubernetes kinds that undermoon uses. */
export const KINDS: Readonly<Record<KindName, Kind>> = {
  configMap: kind('v1', 'ConfigMap', 'configmaps'),
  event: kind('v1', 'Event', 'events'),
  node: kind('v1', 'Node', 'nodes'),
  persistentVolumeClaim: kind('v1', 'PersistentVolumeClaim', 'persistentvolumeclaims'),
  pod: kind('v1', 'Pod', 'pods'),
  secret: kind('v1', 'Secret', 'secrets'),
  service: kind('v1', 'Service', 'services'),
  serviceAccount: kind('v1', 'ServiceAccount', 'serviceaccounts'),
  deployment: kind('apps/v1', 'Deployment', 'deployments'),
  statefulSet: kind('apps/v1', 'StatefulSet', 'statefulsets'),
  job: kind('batch/v1', 'Job', 'jobs'),
  lease: kind('coordination.k8s.io/v1', 'Lease', 'leases'),
  networkPolicy: kind('networking.k8s.io/v1', 'NetworkPolicy', 'networkpolicies'),
  podDisruptionBudget: kind('policy/v1', 'PodDisruptionBudget', 'poddisruptionbudgets'),
  role: kind('rbac.authorization.k8s.io/v1', 'Role', 'roles'),
  roleBinding: kind('rbac.authorization.k8s.io/v1', 'RoleBinding', 'rolebindings'),
  customResourceDefinition: kind(
    'apiextensions.k8s.io/v1',
    'CustomResourceDefinition',
    'customresourcedefinitions',
  ),
};
