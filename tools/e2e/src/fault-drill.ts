import { setTimeout as wait } from 'node:timers/promises';
import type { LocalCluster } from '@undermoon/local-cluster';
import { type CheckedWriter, until } from '@undermoon/testkit';
import { clusterDocument, type ClusterDocument } from './broker-http.ts';
import { memberAddresses, servingAddresses, untilHealthy } from './cluster-state.ts';
import type { StockClient } from './stock-client.ts';
import { Workload } from './workload.ts';
import { startWriteProbe } from './writers.ts';

/** Time that writes must keep succeeding before the cluster counts as recovered. */
const STEADY_MS = 3000;

/** Allows for other tests on the same cores. The recovery time is asserted in takeover.timed.test.ts, which runs alone. */
const TIMEOUT_MS = 30_000;

/** Replication lag on a busy machine. Writes acknowledged within this time before a fault may be lost. */
const REPLICATION_LAG_MS = 1000;

export interface FaultDrillOptions {
  readonly cluster: LocalCluster;
  readonly client: StockClient;
  readonly seed: number;
  readonly label: string;
  /** See `WorkloadOptions`. */
  readonly paceMs?: number;
}

/** The impact of one fault. */
export interface FaultReport {
  /** Time from the fault until every key was written again and no write failed or was slow. */
  readonly outageMs: number;
  /** Time from the fault until every replica was in sync again, if there was a spare proxy. */
  readonly healedMs: number;
  /** Number of lost acknowledged writes, for the key types where a loss can be detected. */
  readonly lostWrites: number;
  readonly document: ClusterDocument;
}

/** A fault and its expected effect. */
export interface Fault {
  /** Injects the fault and returns its time. */
  inject(): Promise<number>;
  /** The proxy that must leave the cluster as a result. Without a spare proxy, it only stops serving slots. */
  readonly leaving: string;
  /** Default true. */
  readonly hasSpare?: boolean;
}

/** Runs a workload and a write probe on one client while faults are injected one at a time. */
export class FaultDrill {
  readonly workload: Workload;
  readonly #cluster: LocalCluster;
  readonly #probe: CheckedWriter;

  constructor({ cluster, ...workload }: FaultDrillOptions) {
    this.#cluster = cluster;
    this.workload = new Workload(workload);
    this.#probe = startWriteProbe(workload.client, workload.label);
    this.workload.start();
  }

  /** Runs the workload for `durationMs`, and throws if any command fails. */
  async calm(durationMs: number): Promise<void> {
    const from = performance.now();
    const errorsBefore = this.workload.stats.errors;
    await wait(durationMs);
    await this.workload.pause();
    await this.workload.verify();
    this.workload.start();
    const failures = this.#probe.getErrors(from);
    const errorCount = this.workload.stats.errors - errorsBefore;
    if (failures.length > 0 || errorCount > 0) {
      throw new Error(
        `commands failed without a fault: ${failures[0]?.message ?? this.workload.summary()}`,
      );
    }
    this.check();
  }

  /** Injects a fault, waits until writes succeed and the cluster is healthy again, and checks the data. */
  async survive(fault: Fault): Promise<FaultReport> {
    this.workload.beginFault();
    const faultAt = await fault.inject();
    const [recoveredAt, { document, healedMs }] = await Promise.all([
      this.#probe.waitUntilStable(faultAt, STEADY_MS, TIMEOUT_MS),
      this.#untilReplaced(fault).then((replaced) => ({
        document: replaced,
        healedMs: performance.now() - faultAt,
      })),
    ]);
    await this.workload.pause();
    const outageMs = this.#probe.getOutageMs(faultAt);
    const times = {
      faultAt,
      recoveredAt: faultAt + outageMs,
      replicationLagMs: REPLICATION_LAG_MS,
    };
    const lostWrites = await this.workload.adopt(times);
    this.workload.start();
    const late = this.#probe.getErrors(recoveredAt + 1);
    if (late.length > 0) throw new Error(`a write failed after the recovery: ${late[0]?.message}`);
    this.check();
    return { outageMs, healedMs, lostWrites, document };
  }

  /** Throws if any violation has been recorded. */
  check(): void {
    if (this.workload.violations.length === 0) return;
    throw new Error(`wrong data:\n${this.workload.violations.join('\n')}`);
  }

  /** Stops the workload, verifies all keys, and throws on any violation. */
  async finish(): Promise<void> {
    await this.workload.pause();
    await this.workload.verify();
    await this.#probe.stop();
    this.check();
  }

  /** Stops the workload without verifying the data. */
  async abandon(): Promise<void> {
    await Promise.all([this.workload.pause(), this.#probe.stop()]);
  }

  async #untilReplaced({ leaving, hasSpare = true }: Fault): Promise<ClusterDocument> {
    const { brokerUrl, name } = this.#cluster;
    const addresses = hasSpare ? memberAddresses : servingAddresses;
    const document = await until(
      `${leaving} leaves ${name}`,
      async () => {
        const now = await clusterDocument(brokerUrl, name);
        return addresses(now).includes(leaving) ? null : now;
      },
      { timeoutMs: TIMEOUT_MS },
    );
    return hasSpare ? untilHealthy(this.#cluster, TIMEOUT_MS) : document;
  }
}

/** Formats a report as one line of text. */
export function describeReport({ outageMs, healedMs, lostWrites }: FaultReport): string {
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  return `writes recovered after ${seconds(outageMs)}, replicas in sync after ${seconds(healedMs)}, ${lostWrites} acknowledged writes lost`;
}
