import { isInLab } from '@undermoon/e2e/chaos/enter-lab';
import { guardEpochsUntilExit } from '@undermoon/testkit';
import { runAllocation } from './allocation/run-allocation.ts';
import { runBackup } from './backup/run-backup.ts';
import { runLoad } from './backup/run-load.ts';
import { parseCommandLine, USAGE } from './command-line.ts';
import { runDurability } from './durability/run-durability.ts';
import { runFailover } from './failover/run-failover.ts';
import { runFairness } from './fairness/run-fairness.ts';
import { runGuard } from './guard/run-guard.ts';
import { runIdle } from './idle/run-idle.ts';
import { runMigration } from './migration/run-migration.ts';
import { runApps } from './mix/run-apps.ts';
import { runFeatures } from './mix/run-features.ts';
import { runMix } from './mix/run-mix.ts';
import { runThreads } from './mix/run-threads.ts';
import { runTotal } from './mix/run-total.ts';
import { runScaling } from './scaling/run-scaling.ts';
import { runCompare } from './run-compare.ts';
import { runProxy } from './run-proxy.ts';
import { runSize } from './size/run-size.ts';
import { runStalls } from './stalls/run-stalls.ts';

const USAGE_ERROR = 2;

guardEpochsUntilExit();
process.exitCode = await main(process.argv.slice(2));
// A lab listens for the exit of its parent, so it would not end by itself.
if (isInLab()) process.exit();

async function main(argv: readonly string[]): Promise<number> {
  try {
    const command = parseCommandLine(argv);
    switch (command.kind) {
      case 'proxy':
        return await runProxy(command);
      case 'mix':
        return await runMix(command);
      case 'features':
        return await runFeatures(command);
      case 'total':
        return await runTotal(command);
      case 'apps':
        return await runApps(command);
      case 'fairness':
        return await runFairness(command);
      case 'threads':
        return await runThreads(command);
      case 'idle':
        return await runIdle(command);
      case 'compare':
        return await runCompare(command);
      case 'guard':
        return await runGuard(command.only);
      case 'failover':
        return await runFailover(command);
      case 'stalls':
        return await runStalls(command);
      case 'size':
        return await runSize(command);
      case 'durability':
        return await runDurability(command);
      case 'migration':
        return await runMigration(command);
      case 'scaling':
        return await runScaling(command);
      case 'backup':
        return await runBackup(command);
      case 'load':
        return await runLoad(command);
      case 'allocation':
        return await runAllocation(command);
      case 'help':
        process.stdout.write(USAGE);
        return 0;
    }
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
    return USAGE_ERROR;
  }
}
