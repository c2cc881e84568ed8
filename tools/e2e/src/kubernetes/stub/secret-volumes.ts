import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import type { ObjectStore } from '@undermoon/testkit';
import { z } from 'zod';

const sourceSchema = z.object({
  secret: z.object({
    name: z.string(),
    items: z.array(z.object({ key: z.string(), path: z.string() })),
  }),
});
const containerSchema = z.object({
  env: z.array(z.object({ name: z.string(), value: z.string().optional() })),
  volumeMounts: z.array(z.object({ name: z.string(), mountPath: z.string() })),
});
const podSchema = z.object({
  containers: z.tuple([containerSchema]),
  volumes: z.array(
    z.object({
      name: z.string(),
      projected: z.object({ sources: z.array(sourceSchema) }).optional(),
    }),
  ),
});
const secretSchema = z.object({ data: z.record(z.string(), z.string()) }).nullable();

/**
 * Writes the Secret volumes of a pod with one container below `root`, as the kubelet mounts them.
 * @returns The container's variables, with paths adjusted to `root`, or `null` if a Secret or a key is missing.
 */
export function mountSecretVolumes(
  store: ObjectStore,
  pod: KubernetesObject,
  root: string,
): ReadonlyMap<string, string> | null {
  const { namespace = '' } = pod.metadata;
  const { containers, volumes } = podSchema.parse(pod['spec']);
  const [{ env, volumeMounts }] = containers;
  for (const { name, mountPath } of volumeMounts) {
    const directory = path.join(root, mountPath);
    mkdirSync(directory, { recursive: true });
    const sources = volumes.find((volume) => volume.name === name)?.projected?.sources ?? [];
    for (const { secret } of sources) {
      const found = store.get({ plural: 'secrets', namespace, name: secret.name });
      for (const item of secret.items) {
        const value = secretSchema.parse(found)?.data[item.key];
        if (value === undefined) return null;
        writeFileSync(path.join(directory, item.path), value, 'base64');
      }
    }
  }
  return new Map(env.map(({ name, value = '' }) => [name, value.replace(/^\//, `${root}/`)]));
}
