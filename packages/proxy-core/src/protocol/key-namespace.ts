import type { Buffer } from 'node:buffer';
import { type CommandFrame, isScript } from '@undermoon/commands';
import { NAMESPACE_PREFIX } from '@undermoon/migration';
import { startsWith } from './reserved-names.ts';
import type { Tenant } from './tenant.ts';

export { NAMESPACE_PREFIX, parseNamespacedKey } from '@undermoon/migration';

/** Returns the last argument of a namespaced script. It always starts with `NAMESPACE_PREFIX`. */
export function encodeNamespaceArgument(keyPrefix: string, tenant: Tenant | null): string {
  return tenant === null ? keyPrefix : `${NAMESPACE_PREFIX} ${keyPrefix} ${tenant.channelPrefix}`;
}

/**
 * Checks whether a command passes a namespace as the last argument of a script, or before the argument of a
 * guard. That gives a wrapped script access to the namespace, whether it is called by source or by digest, here or on
 * another proxy.
 */
export function hasNamespaceArgument(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  if (id < 0 || !isScript(id)) return false;
  const { argc, argStart, argEnd } = frame;
  for (let i = Math.max(1, argc - 2); i < argc; i++) {
    if (startsWith(NAMESPACE_PREFIX, bytes, argStart[i] ?? 0, argEnd[i] ?? 0)) return true;
  }
  return false;
}
