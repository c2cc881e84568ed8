// Handles the broker's responses to failure reports and their withdrawals.

import * as detector from './detector.ts';
import type { CoordinatorEvent } from './event.ts';
import { andThen, isReported, lift, planWithdrawals, noEffects } from './plan.ts';
import type { CoordinatorStep } from './plan.ts';
import { openWithdrawal, withdrawalDone, withdrawalFailed } from './report-withdrawal.ts';
import { serverReportDone, serverReportFailed } from './server-watch.ts';
import type { CoordinatorState } from './state.ts';

type EventOf<K extends CoordinatorEvent['kind']> = Extract<CoordinatorEvent, { kind: K }>;

/** Handles the result of a failure report. */
export function onReport(
  state: CoordinatorState,
  event: EventOf<'report-done' | 'report-failed'>,
): CoordinatorStep {
  const { settings } = state;
  if (!isReported(state, event.address)) {
    // The proxy has recovered meanwhile. Withdraw again, since the report may have arrived after the first
    // withdrawal.
    const withdrawals = openWithdrawal(state.withdrawals, event.address, event.at);
    return planWithdrawals({ ...state, withdrawals }, event.at);
  }
  if (event.kind === 'report-failed') {
    const failed = detector.reportFailed(state.detector, settings, event, event.at);
    return andThen(lift(state, 'detector', failed), (next) =>
      lift(next, 'servers', serverReportFailed(next.servers, settings, event)),
    );
  }
  const acknowledged = lift(state, 'detector', detector.reportDone(state.detector, event.address));
  const done = andThen(acknowledged, (next) =>
    lift(next, 'servers', serverReportDone(next.servers, event.address)),
  );
  if (settings.isFailoverDisabled) return done;
  // This report may complete the quorum for a failover.
  return { ...done, effects: [...done.effects, { kind: 'read-failures' }] };
}

/** Handles the result of a withdrawal. */
export function onWithdrawal(
  state: CoordinatorState,
  event: EventOf<'withdrawal-done' | 'withdrawal-failed'>,
): CoordinatorStep {
  const withdrawals =
    event.kind === 'withdrawal-done'
      ? withdrawalDone(state.withdrawals, event)
      : withdrawalFailed(state.withdrawals, state.settings, event);
  return noEffects({ ...state, withdrawals });
}
