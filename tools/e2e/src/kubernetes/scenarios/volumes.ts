import assert from 'node:assert/strict';
import { type Kind, KINDS } from '@undermoon/kubernetes-client';
import { z } from 'zod';
import { underLoad } from '../load.ts';
import type { Scenario, Scene } from '../scenario.ts';

const STEP_MS = 300_000;
const CLAIM = KINDS.persistentVolumeClaim;
const CLASS: Kind = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  plural: 'storageclasses',
};
/** The class that nodes.sh creates. */
const CLASS_NAME = 'local';
const DRIVER = { fieldManager: 'storage-driver' };
const specSchema = z.object({
  resources: z.object({ requests: z.object({ storage: z.string() }) }),
});

/** The API server decides which claims may grow. The scenario takes the place of the storage driver. */
export const VOLUMES: readonly Scenario[] = [
  {
    name: 'volumes expand once their storage class allows it',
    needs: ['the lab'],
    run: expandVolumes,
  },
];

async function expandVolumes(scene: Scene): Promise<string> {
  const storageClassName = CLASS_NAME;
  await applyClass(scene, false);
  const cluster = scene.cluster('growing', {
    persistence: { size: '1Gi', storageClassName },
    deletionPolicy: 'Delete',
  });
  const resize = (size: string) => cluster.apply({ persistence: { size, storageClassName } });
  const untilReason = (reason: string) => cluster.untilCondition('VolumesSized', reason, STEP_MS);
  await cluster.apply();
  try {
    await cluster.untilReady(STEP_MS);
    await reportCapacity(scene);
    await untilReason('CapacityReached');
    const pods = await cluster.pods('storage');
    await assert.rejects(resize('2 GB'), /persistence\.size/);
    for (const persistence of [
      {},
      { storageClassName: 'other' },
      { storageClassName, enabled: false },
    ])
      await assert.rejects(cluster.apply({ persistence }), /cannot be changed/);

    await resize('1.5Gi');
    assert.match(
      await untilReason('ExpansionRejected'),
      /must support resize.*allowVolumeExpansion/,
    );
    await cluster.apply({ [scene.sizeField]: 2 });
    await cluster.untilReady(STEP_MS);
    assert.deepEqual(await listRequests(scene), ['1Gi', '1536Mi', '1Gi', '1536Mi']);
    await reportCapacity(scene);

    return await underLoad(cluster, 'no errors', async () => {
      await applyClass(scene, true);
      assert.match(await untilReason('Expanding'), /^2 of 4 volumes/);
      await resize('2Gi');
      assert.match(await untilReason('Expanding'), /^4 of 4 volumes/);
      await reportCapacity(scene);
      await untilReason('CapacityReached');

      await resize('512Mi');
      assert.match(await untilReason('CannotShrink'), /set persistence\.size to 2Gi/);
      await cluster.untilReady(STEP_MS);
      assert.deepEqual(await listRequests(scene), ['2Gi', '2Gi', '2Gi', '2Gi']);
      await resize('2Gi');
      await untilReason('CapacityReached');
      for (const pod of pods) assert.deepEqual(await cluster.pod(pod.name), pod);
    });
  } finally {
    await cluster.remove();
    await cluster.untilGone(STEP_MS);
  }
}

async function applyClass({ target }: Scene, allowVolumeExpansion: boolean) {
  const { apiVersion, kind } = CLASS;
  const fields = { metadata: { name: CLASS_NAME }, allowVolumeExpansion };
  await target.kubernetes.apply(CLASS, { apiVersion, kind, ...fields }, DRIVER);
}

async function listClaims({ target, namespace }: Scene) {
  const labelSelector = 'app.kubernetes.io/instance=growing';
  return (await target.kubernetes.list(CLAIM, { namespace, labelSelector })).items;
}

async function listRequests(scene: Scene): Promise<string[]> {
  const claims = await listClaims(scene);
  return claims.map((claim) => specSchema.parse(claim['spec']).resources.requests.storage);
}

/** Reports that every claim has exactly the size that it requests. */
async function reportCapacity(scene: Scene): Promise<void> {
  for (const { apiVersion, kind, metadata, spec } of await listClaims(scene)) {
    const claim = {
      apiVersion,
      kind,
      metadata: { name: metadata.name, namespace: scene.namespace },
      status: { capacity: specSchema.parse(spec).resources.requests },
    };
    await scene.target.kubernetes.apply(CLAIM, claim, { ...DRIVER, subresource: 'status' });
  }
}
