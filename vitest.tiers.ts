// Assigns every test file to a tier. See "Tests" in CONTRIBUTING.md.
//
//   unit    {src,web}/**/*.test.ts: no Redis server            pnpm test:unit, npm test
//   smoke   the files in SMOKE_TESTS                           npm test
//   full    every other file in test/                          npm run test:full
//   timed   the files in TIMED_TESTS, one at a time            npm run test:full
//   long    the files in LONG_TESTS and RANDOMIZED_TESTS       npm run test:long
//   drill   the files in DRILL_TESTS, one at a time            npm run test:long
import { existsSync } from 'node:fs';
import path from 'node:path';

/** Must pass without root and with nothing installed but a Redis server. */
const SMOKE_TESTS = [
  'packages/acl/test/user.test.ts',
  'packages/broker-core/test/client.test.ts',
  'packages/broker-core/test/custom-routes.test.ts',
  'packages/broker-core/test/http.test.ts',
  'packages/broker-core/test/operations.test.ts',
  'packages/broker-core/test/recovery.test.ts',
  'packages/broker-core/test/scaling.test.ts',
  'packages/broker-core/test/token.test.ts',
  'packages/broker-core/test/watch.test.ts',
  'packages/cluster-meta/test/json-forms.test.ts',
  'packages/failover/test/coordinator.test.ts',
  'packages/kubernetes-client/test/client.test.ts',
  'packages/proxy-core/test/blocking.test.ts',
  'packages/proxy-core/test/client-commands.test.ts',
  'packages/proxy-core/test/cluster-compatibility.test.ts',
  'packages/proxy-core/test/control/control-password.test.ts',
  'packages/proxy-core/test/control/redis-compatibility.test.ts',
  'packages/proxy-core/test/data-plane.test.ts',
  'packages/proxy-core/test/databases.test.ts',
  'packages/proxy-core/test/discovered-commands.test.ts',
  'packages/proxy-core/test/migration/clients.test.ts',
  'packages/proxy-core/test/passwords.test.ts',
  'packages/proxy-core/test/pubsub/cluster.test.ts',
  'packages/proxy-core/test/standalone-port-cross-server-commands.test.ts',
  'packages/proxy-core/test/standalone-port-cross-server-transactions.test.ts',
  'packages/proxy-core/test/threads/blocked-slots.test.ts',
  'packages/proxy-core/test/tracking.test.ts',
  'packages/proxy-core/test/transactions.test.ts',
  'packages/proxy-core/test/umforward.test.ts',
  'packages/resp/test/limits.test.ts',
  'packages/resp/test/replies.test.ts',
  'packages/resp/test/requests.test.ts',
  'packages/resp/test/round-trip.test.ts',
  // End to end: start, failover and scaling with the built commands.
  'tools/e2e/test/commands.test.ts',
  'tools/e2e/test/failover-ioredis.test.ts',
  'tools/e2e/test/live-scaling.test.ts',
];

/** Tests that assert a latency, which other tests on the same cores would distort. */
const TIMED_TESTS = [
  'packages/broker-core/test/etcd-faults.test.ts',
  'tools/e2e/test/takeover.test.ts',
];

/** Benchmarks, model checking, randomized fault injection, other Redis-compatible servers and slow variants of other tests. */
const LONG_TESTS = [
  'apps/undermoon/test/backup-guide.test.ts',
  'apps/undermoon/test/on-call.test.ts',
  'packages/backup/test/s3-store.test.ts',
  'packages/backup/test/export-engines.test.ts',
  'packages/broker-core/test/etcd-client.test.ts',
  'packages/broker-core/test/crash.test.ts',
  'packages/failover/test/chaos.test.ts',
  'packages/local-cluster/test/tour-workload.test.ts',
  'packages/proxy-core/test/migration/random-migrations.test.ts',
  'packages/proxy-core/test/threads/standalone-swap.test.ts',
  'packages/proxy-core/test/upstream/failovers.test.ts',
  'tools/bench/test/allocation.test.ts',
  'tools/e2e/test/steady-state.test.ts',
  // The full tier starts a cluster from the tarballs of these three commands.
  'apps/undermoon-broker/test/packed.test.ts',
  'apps/undermoon-coordinator/test/packed.test.ts',
  'apps/undermoon-proxy/test/packed.test.ts',
  'packages/migration/test/documented-writes.test.ts',
  'packages/proxy-core/test/security/script-gate.test.ts',
  'tools/bench/test/smoke.test.ts',
  'tools/cluster-sim/test/model-check.test.ts',
  'tools/e2e/test/backup-restore.test.ts',
  'tools/e2e/test/backup-history.test.ts',
  'tools/e2e/test/backup-log.test.ts',
  'tools/e2e/test/broker-absence.test.ts',
  'tools/e2e/test/broker-faults.test.ts',
  'tools/e2e/test/backup-archiver.test.ts',
  'tools/e2e/test/chaos.test.ts',
  // The smoke tier runs the same scenario with ioredis.
  'tools/e2e/test/failover-node-redis.test.ts',
  'tools/e2e/test/former-replica.test.ts',
  'tools/e2e/test/kvrocks.test.ts',
  // The full tier kills processes during a migration in migration-schedules.test.ts.
  'tools/e2e/test/live-scaling-faults.test.ts',
  // Other tiers kill and freeze a proxy in server-restarts.test.ts and takeover.test.ts.
  'tools/e2e/test/proxy-only-faults.test.ts',
  'tools/e2e/test/rebalance.test.ts',
  'tools/e2e/test/manual-setup.test.ts',
  'apps/undermoon/test/upstream.test.ts',
  'tools/e2e/test/reliable-queue.test.ts',
  'tools/e2e/test/upgrade-resume.test.ts',
];

/**
 * Files that the long tier runs again with a random seed, or with more iterations. See `chooseSeed` and `sizeForTier`
 * in the testkit.
 */
const RANDOMIZED_TESTS = [
  'packages/acl/test/differential.test.ts',
  'packages/acl/test/fuzz.test.ts',
  'packages/broker-core/test/http-fuzz.test.ts',
  'packages/broker-core/test/store-properties.test.ts',
  'packages/cluster-meta/test/corrupted-commands.test.ts',
  'packages/migration/test/busy-values.test.ts',
  'packages/migration/test/newer-writes.test.ts',
  'packages/migration/test/shared-source.test.ts',
  'packages/migration/test/slot-transfer.test.ts',
  'packages/proxy-core/test/reply-fuzz.test.ts',
  'packages/proxy-core/test/session-fuzz.test.ts',
  'packages/proxy-core/test/threads/table-swap.test.ts',
  'packages/proxy-core/test/tls/hostile-clients.test.ts',
  'packages/proxy-core/test/tracking-coherence.test.ts',
  'packages/proxy-core/test/upstream/redis-cluster-load.test.ts',
  'packages/replication-stream/test/fuzz.test.ts',
  'packages/replication-stream/test/live-stream.test.ts',
  'packages/resp/test/fuzz.test.ts',
  'tools/cluster-sim/test/simulation.test.ts',
  'tools/e2e/test/proxy-faults.test.ts',
];

/** Long tests that assert a detection time or the absence of problems, which other tests on the same cores would distort. */
const DRILL_TESTS = [
  'tools/e2e/test/healthy-soak.test.ts',
  'tools/e2e/test/incident-drill.test.ts',
];

const TIERS = ['unit', 'smoke', 'full', 'timed', 'long', 'drill'];

/** The tiers named by UNDERMOON_TEST_TIERS (comma-separated). Defaults to all, so that any file can be run by name. */
const selectedTiers: readonly string[] = process.env['UNDERMOON_TEST_TIERS']?.split(',') ?? TIERS;

for (const tier of selectedTiers) {
  if (!TIERS.includes(tier)) {
    throw new Error(`Unknown tier "${tier}" in UNDERMOON_TEST_TIERS. Use ${TIERS.join(', ')}.`);
  }
}

/**
 * Returns vitest's `include` and `exclude` patterns for the selected tiers.
 * @param projectDir Absolute path of a workspace package.
 */
export function selectTestFiles(projectDir: string): { include: string[]; exclude: string[] } {
  const include: string[] = [];
  const exclude: string[] = [];
  // The long tier repeats the unit tests, because many of them check properties with random inputs.
  if (selectedTiers.includes('unit') || selectedTiers.includes('long'))
    include.push('{src,web}/**/*.test.ts');
  if (selectedTiers.includes('full')) include.push('test/**/*.test.ts');
  const listed = { smoke: SMOKE_TESTS, timed: TIMED_TESTS, long: LONG_TESTS, drill: DRILL_TESTS };
  for (const [tier, files] of Object.entries(listed)) {
    (selectedTiers.includes(tier) ? include : exclude).push(...filterOwnFiles(projectDir, files));
  }
  if (selectedTiers.includes('long')) include.push(...filterOwnFiles(projectDir, RANDOMIZED_TESTS));
  return { include, exclude };
}

function filterOwnFiles(projectDir: string, files: readonly string[]): string[] {
  return files
    .map((file) => path.relative(projectDir, resolveTestFile(file)))
    .filter((file) => !file.startsWith('..'));
}

function resolveTestFile(file: string): string {
  const resolved = path.join(import.meta.dirname, file);
  if (!existsSync(resolved))
    throw new Error(`vitest.tiers.ts lists ${file}, which does not exist.`);
  return resolved;
}
