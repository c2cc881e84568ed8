import { isCoverageRun } from '@undermoon/testkit';
import { ALLOCATION_LOADS } from '../src/allocation/allocation-loads.ts';
import { judgeAllocation, type AllocationVerdict } from '../src/allocation/allocation-verdict.ts';
import { measureAllocation } from '../src/allocation/measure-allocation.ts';

const KEY_COUNT = 1000;
/** Sends 500,000 pipelined or 50,000 unpipelined requests per load. */
const SHARE = 0.05;

export async function measure(
  program: string,
  names: readonly string[],
): Promise<AllocationVerdict[]> {
  const loads = ALLOCATION_LOADS.filter(({ name }) => names.includes(name));
  const plan = { program, loads, share: SHARE, hasSites: false, keyCount: KEY_COUNT };
  return (await measureAllocation({ ...plan, onProgress: () => undefined })).map(judgeAllocation);
}

// Pins processes to cores.
export const canMeasure: boolean = process.platform === 'linux' && !isCoverageRun();
