// The terminal's front end for `planAction`, which decides what an action does and what needs confirmation.
import { planAction, type Action, type ActionPlan, type ActionResult } from '@undermoon/admin';
import type { RebalancePlan, SlotLoad } from '@undermoon/broker-api/client';
import { formatBytes } from '@undermoon/runtime';
import { EXIT_CODES } from '@undermoon/settings/cli';

import type { Flag, Invocation } from '../command-line.ts';
import { formatWarning, printJson, printText, toPrintable } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import type { Call } from './broker-call.ts';
import { requireConfirmation } from './confirm.ts';

/** The flag of every command that can stop after showing its plan. */
export const DRY_RUN: Flag = { name: 'dry-run', doc: 'Show the plan without changing anything' };

/** Shows the plan of an action, has it confirmed, and carries it out. Returns the exit code. */
export async function runAction(call: Call, action: Action): Promise<number> {
  const plan = await reviewAction(call, action);
  return plan === null ? EXIT_CODES.ok : printResult(call.invocation, await plan.run(call.admin));
}

/**
 * Shows the plan of an action, and has its risk confirmed.
 * @param hasJsonPlan Makes the plan the first line of `--json` even without `--dry-run`.
 * @returns The plan to run, or `null` with `--dry-run`.
 */
export async function reviewAction(
  { admin, invocation }: Call,
  action: Action,
  hasJsonPlan = false,
): Promise<ActionPlan | null> {
  const plan = await planAction({ ...admin, action });
  const { cluster, summary, steps = [], tolerance = [], warnings = [], risk, masters } = plan;
  const isDryRun = invocation.has('dry-run');
  if (!invocation.has('json')) {
    const table = masters === undefined ? [] : [formatMasters(masters)];
    printText([...table, summary, ...steps.map((step) => `  ${step}`), ...tolerance].join('\n'));
    printWarnings(isDryRun && risk ? [...warnings, risk.dataLoss] : warnings, process.stdout);
  } else if (isDryRun || hasJsonPlan) {
    const dataLoss = risk?.dataLoss ?? null;
    printJson({ plan: cluster, summary, steps, warnings, dataLoss, ...plan.details });
  } else printWarnings(warnings, process.stderr);
  if (isDryRun) return null;
  if (risk !== undefined) {
    // On stderr like the prompt, so that the risk is visible even if stdout is redirected.
    printWarnings([risk.dataLoss], process.stderr);
    await requireConfirmation(invocation, 'Continue?');
  }
  return plan;
}

/** Prints the outcome of an action, and returns the exit code. */
export function printResult(invocation: Invocation, result: ActionResult): number {
  invocation.onChange?.();
  const isJson = invocation.has('json');
  if (!isJson) printText(result.message);
  else if (result.details !== undefined) printJson(result.details);
  printWarnings(result.warnings ?? [], isJson ? process.stderr : process.stdout);
  return result.isPartial ? EXIT_CODES.partial : EXIT_CODES.ok;
}

function printWarnings(messages: readonly string[], stream: NodeJS.WriteStream): void {
  for (const message of messages) stream.write(`${toPrintable(formatWarning({ message }))}\n`);
}

/** Formats the load of each master before and after a rebalance. */
function formatMasters(masters: RebalancePlan['masters']): string {
  const rows = masters.map(({ address, before, after }) => {
    const [old, planned] = [formatLoad(before), formatLoad(after)];
    return [
      address,
      ...old.map((text, i) => (text === planned[i] ? text : `${text} -> ${planned[i]}`)),
    ];
  });
  const head = ['MASTER', 'SLOTS', 'MEMORY', 'KEY ACCESSES/S'].slice(0, rows[0]?.length);
  return `${formatTable(head, rows)}\n`;
}

function formatLoad({ slotCount, bytes, traffic }: SlotLoad): string[] {
  return [`${slotCount}`, formatBytes(bytes), ...(traffic === null ? [] : [`${traffic}`])];
}
