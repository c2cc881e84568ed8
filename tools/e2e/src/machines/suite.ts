import assert from 'node:assert/strict';
import { findUntestedCommands } from './guide.ts';
import { changeAddresses, changeOneAddress, removeOneOfTwo } from './scenarios/advice.ts';
import { writeThroughBalancer } from './scenarios/balancer.ts';
import {
  checkPermissions,
  refuseTokens,
  renewCertificates,
  rotateCredentials,
} from './scenarios/credentials.ts';
import {
  bootWithExpiredCertificates,
  freezeProcesses,
  loseEachMachine,
  recoverQuorum,
} from './scenarios/failures.ts';
import { checkSandboxes, installAndUninstall } from './scenarios/installation.ts';
import {
  addFourthMachine,
  backUpAndRestore,
  checkDryRuns,
  inspectCluster,
} from './scenarios/operations.ts';
import { upgradeFromPreviousRelease } from './scenarios/previous-release.ts';
import { exceedGracePeriod, rebootAll, rebootInTurn } from './scenarios/reboots.ts';
import { joinConcurrently, killJoins, runThreeCommands } from './scenarios/setup.ts';
import { loseTwoOfFive, runWithoutReplicas } from './scenarios/shapes.ts';
import { followStandbyGuide } from './scenarios/standby.ts';
import { killUpgrade, upgradeAndRollBack, upgradeRedis } from './scenarios/upgrades.ts';
import { Site } from './site.ts';
import type { Workspace } from './workspace.ts';

/** A scenario gets three machines with a healthy cluster, and leaves three such machines or none to the next one. */
interface Scenario {
  readonly run: (site: Site) => Promise<void>;
  /** It gets no machines, and sets up the cluster itself. */
  readonly startsEmpty?: boolean;
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  install: { run: installAndUninstall, startsEmpty: true },
  setup: { run: runThreeCommands, startsEmpty: true },
  inspect: { run: inspectCluster },
  permissions: { run: checkPermissions },
  tokens: { run: refuseTokens },
  'dry-run': { run: checkDryRuns },
  renewal: { run: renewCertificates },
  hang: { run: freezeProcesses },
  loss: { run: loseEachMachine },
  backup: { run: backUpAndRestore },
  sandbox: { run: checkSandboxes },
  upgrade: { run: upgradeAndRollBack },
  rotation: { run: rotateCredentials },
  reboot: { run: rebootInTurn },
  grace: { run: exceedGracePeriod },
  shutdown: { run: rebootAll },
  standby: { run: followStandbyGuide, startsEmpty: true },
  balancer: { run: writeThroughBalancer, startsEmpty: true },
  'concurrent-joins': { run: joinConcurrently, startsEmpty: true },
  expired: { run: bootWithExpiredCertificates },
  recover: { run: recoverQuorum },
  address: { run: changeOneAddress },
  'small-addresses': { run: changeAddresses, startsEmpty: true },
  removal: { run: removeOneOfTwo, startsEmpty: true },
  'no-replicas': { run: runWithoutReplicas, startsEmpty: true },
  'two-replicas': { run: loseTwoOfFive, startsEmpty: true },
  'previous-release': { run: upgradeFromPreviousRelease, startsEmpty: true },
  'killed-joins': { run: killJoins, startsEmpty: true },
  scale: { run: addFourthMachine },
  'killed-upgrade': { run: killUpgrade },
  // Last, because machines with Debian's Redis cannot join afterwards.
  'redis-upgrade': { run: upgradeRedis },
};

export const SCENARIO_NAMES: readonly string[] = Object.keys(SCENARIOS);

/** A watchdog must kill only what a scenario has frozen, and that scenario leaves no machines. */
async function expectNoKills({ machines }: Site): Promise<void> {
  for (const machine of machines)
    assert.doesNotMatch(
      await machine.run("journalctl -u 'undermoon-*' | grep hangs || true"),
      /killing/,
    );
}

/** Runs the named scenarios, with new machines after a failure. Returns the failures and the missed targets. */
export async function runScenarios(
  workspace: Workspace,
  names: readonly string[],
): Promise<string[]> {
  const site = new Site(workspace);
  const failures: string[] = [];
  for (const [name, { run, startsEmpty = false }] of Object.entries(SCENARIOS)) {
    if (!names.includes(name)) continue;
    console.info(name);
    const startedAt = performance.now();
    try {
      if (startsEmpty) await site.clear();
      else if (site.machines.length === 0) await site.setUp(await site.bootThree());
      await run(site);
      if (site.machines.length > 0) await site.waitUntilHealthy();
      await expectNoKills(site);
      console.info(`  ok in ${Math.round((performance.now() - startedAt) / 1000)} s`);
    } catch (error) {
      console.error(error);
      failures.push(`${name}; see the logs in ${await site.saveLogs(name)}`);
      await site.clear();
    }
  }
  const isComplete = failures.length === 0 && SCENARIO_NAMES.every((name) => names.includes(name));
  for (const command of isComplete ? findUntestedCommands(site.history) : []) {
    failures.push(`no scenario runs the guide's command "undermoon ${command}"`);
  }
  return [...failures, ...site.missedTargets];
}
