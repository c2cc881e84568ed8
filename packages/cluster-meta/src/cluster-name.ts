/**
 * A cluster name: 1 to 31 characters from `A-Z a-z 0-9 @ - _`. The absence of a cluster is `null`, never an empty
 * name.
 */
export type ClusterName = string & { readonly __brand: 'ClusterName' };

/** Returns `value` as a cluster name, or `null` if it is invalid. */
export function parseClusterName(value: unknown): ClusterName | null {
  return isClusterName(value) ? value : null;
}

function isClusterName(value: unknown): value is ClusterName {
  return typeof value === 'string' && /^[A-Za-z0-9@_-]{1,31}$/.test(value);
}
