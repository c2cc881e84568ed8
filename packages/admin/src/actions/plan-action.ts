import { invalidArgument, runAbortable, type AdminOptions } from '../context.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import type { Action, ActionPlan } from './action.ts';
import { planConfigure, planCreate, planDelete, planScale } from './cluster-actions.ts';
import { confirmResult } from './confirm-result.ts';
import { planDrain, planFailover, planMasterBalance, planUndrain } from './role-actions.ts';
import { planCancel, planEvenLoad, planEvenSlots, planPause } from './slot-actions.ts';

/** The actions that observe their own effect. Every other one ends with `confirmResult`. */
const SELF_CHECKING: ReadonlySet<Action['kind']> = new Set(['configure', 'delete', 'drain']);

/**
 * Describes what an action would do and what it puts at risk, without changing anything. The CLI and the web console
 * both show this plan, have its `risk` confirmed, and then call its `run`.
 * @throws AdminError or BrokerClientError if the action is known to be impossible
 */
export async function planAction(
  options: AdminOptions & { readonly action: Action },
): Promise<ActionPlan> {
  const { action } = options;
  const plan = await runAbortable(options, ['action'], async (context) => {
    const { broker, signal } = context;
    switch (action.kind) {
      case 'create':
        return planCreate(broker, action);
      case 'scale':
        return planScale(context, action);
      case 'rebalance':
        if (action.by === 'masters') return planMasterBalance(broker, action);
        if (action.by === 'slots') return planEvenSlots(broker, action);
        return planEvenLoad(broker, action, action.by);
      case 'pause':
      case 'resume':
        return planPause(broker, action);
      case 'cancel':
        return planCancel(broker, action);
      case 'drain':
        return planDrain(broker, action, signal);
      case 'undrain':
        return planUndrain(broker, action);
      case 'failover':
        return planFailover(broker, action);
      case 'configure':
        return planConfigure(context, action);
      case 'delete':
        return planDelete(broker, action);
      default:
        throw invalidArgument('action', 'a known kind of action', action);
    }
  });
  const { cluster, isEmpty } = plan;
  if (cluster === null || isEmpty || SELF_CHECKING.has(action.kind)) return plan;
  const isMember = (proxy: ProxyStatus): boolean => proxy.cluster === cluster;
  return {
    ...plan,
    run: async (admin, progress) =>
      confirmResult(admin, await plan.run(admin, progress), isMember, {
        needsAll: action.kind === 'create',
      }),
  };
}
