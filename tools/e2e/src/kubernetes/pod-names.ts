import dns from 'node:dns';
import { isIP } from 'node:net';
import { KINDS, type KubernetesClient } from '@undermoon/kubernetes-client';
import { z } from 'zod';

const addressSchema = z.object({
  spec: z.looseObject({ clusterIP: z.string().optional() }).optional(),
  status: z.looseObject({ podIP: z.string().optional() }).optional(),
});

/**
 * Patches `dns.lookup` to resolve the in-cluster pod and service names that proxies announce to clients.
 * @returns A function that removes the patch.
 */
export function findPodsByName(kubernetes: KubernetesClient): () => void {
  const { lookup } = dns;
  const find = (
    name: string,
    options: { readonly all?: boolean | undefined },
    onResolved: (...results: readonly unknown[]) => void,
  ): void => {
    if (!/\.svc(\.|$)/.test(name)) {
      Reflect.apply(lookup, dns, [name, options, onResolved]);
      return;
    }
    const missing = Object.assign(new Error(`cannot resolve ${name}`), { code: 'ENOTFOUND' });
    resolveName(kubernetes, name).then(
      (address) => {
        if (address === null) return onResolved(missing);
        const family = isIP(address);
        return options.all === true
          ? onResolved(null, [{ address, family }])
          : onResolved(null, address, family);
      },
      () => onResolved(missing),
    );
  };
  Object.assign(dns, { lookup: find });
  return () => void Object.assign(dns, { lookup });
}

/** Resolves `service.namespace.svc…` or `pod.service.namespace.svc…`. */
async function resolveName(kubernetes: KubernetesClient, name: string): Promise<string | null> {
  const labels = name.slice(0, name.indexOf('.svc')).split('.');
  const [first = '', , third] = labels;
  const isPod = third !== undefined;
  const found = await kubernetes.get(isPod ? KINDS.pod : KINDS.service, first, labels.at(-1));
  const { spec, status } = addressSchema.parse(found ?? {});
  return (isPod ? status?.podIP : spec?.clusterIP) ?? null;
}
