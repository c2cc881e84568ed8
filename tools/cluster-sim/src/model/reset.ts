// Empties a server that joins a shard with keys from an earlier use, with the real decision functions. It models that
// part of `DataGuard`.

import { buildSetCluster, type Epoch } from '@undermoon/cluster-meta';
import {
  getInitialOrigin,
  getMasterUse,
  type KeyOrigin,
  resolveOrigin,
  updateOrigin,
} from '@undermoon/proxy-core/internal/member/replication/key-origin';
import type { NodeAssignment } from '@undermoon/proxy-core/internal/member/replication/replication';
import type { NodeModel } from './node.ts';

export class ResetModel {
  readonly #node: NodeModel;
  #origin: KeyOrigin;
  #epoch: Epoch;

  constructor(node: NodeModel) {
    this.#node = node;
    this.#epoch = node.proxy.newestEpoch;
    this.#origin = getInitialOrigin(node.desired, this.#epoch);
  }

  get isDue(): boolean {
    return this.#resolve().mustEmpty;
  }

  /** True until the keys are known to be the shard's own. */
  get isPending(): boolean {
    const { mustEmpty, freeUntil } = this.#resolve();
    return mustEmpty || freeUntil !== null;
  }

  /** Call it when the node's desired role has changed from this one. */
  update(from: NodeAssignment): void {
    this.#origin = updateOrigin(this.#origin, from, this.#node.desired, this.#epoch);
    this.#epoch = this.#node.proxy.newestEpoch;
  }

  /** Empties the server if that is due. Returns true if it did. */
  run(): boolean {
    const { server, desired } = this.#node;
    this.#origin = { ...this.#resolve(), mayBeOwn: false };
    if (!this.#origin.mustEmpty || server.isLoading) return false;
    server.flush();
    this.#origin = { cluster: desired.clusterName, mustEmpty: false, freeUntil: null };
    return true;
  }

  #resolve(): KeyOrigin {
    const { freeUntil } = this.#origin;
    if (freeUntil === null) return this.#origin;
    const { proxy, server } = this.#node;
    const known = {
      metadata: { epoch: proxy.epoch, meta: proxy.meta && buildSetCluster(proxy.meta) },
      replicationEpoch: proxy.newestEpoch,
    };
    return resolveOrigin(this.#origin, getMasterUse(known, server.address, freeUntil));
  }
}
