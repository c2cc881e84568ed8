// What the archiver, the restore and the standby have in common.
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { type Component, getComponent } from '../names.ts';
import { findKeyProblem, type SecretValues } from '../objects/secrets.ts';
import type { ArchiveSpec } from '../resource.ts';
import { findLastError, parsePod } from './observed-state.ts';

type Objects = readonly KubernetesObject[];

/** Selects the objects of one component and kind. */
export const select = (objects: Objects, component: Component, kind: string): Objects =>
  objects.filter((one) => one.kind === kind && getComponent(one.metadata) === component);

/** Explains why the newest pod with a problem does not start, or why it exited. */
export function findProblem(
  archive: ArchiveSpec,
  pods: Objects,
  secrets: SecretValues,
): string | null {
  const getTime = ({ metadata }: KubernetesObject): string => metadata.creationTimestamp ?? '';
  const [newest = null] = pods
    .toSorted((a, b) => getTime(b).localeCompare(getTime(a)))
    .flatMap((pod) => findLastError(pod) ?? parsePod(pod, () => 0).problem ?? []);
  const { keySecret, caSecret } = archive;
  const caProblem =
    caSecret === undefined ? null : findKeyProblem(secrets, { name: caSecret, key: 'ca.crt' });
  return findKeyProblem(secrets, { name: keySecret, key: 'key' }) ?? caProblem ?? newest;
}
