import { signal } from '@preact/signals';
import { useContext } from 'preact/hooks';

import type { Operation, Overview } from '../../src/api-types.ts';
import { getServerTime, SessionContext } from '../api.ts';
import { Badge, IconButton } from '../components/basics.tsx';
import { Message, Progress } from '../components/shared.tsx';
import { capitalize } from '../lib/format.ts';
import { describeAction } from './action-button.tsx';

const TONES = {
  running: 'info',
  succeeded: 'ok',
  failed: 'critical',
  cancelled: 'neutral',
} as const;
/** How long an operation stays on screen after it has ended. */
const LINGER_MS = { running: Infinity, succeeded: 10_000, failed: 600_000, cancelled: 10_000 };

const DISMISSED_KEY = 'undermoon-dismissed';
const DISMISSED_MAX = 50;
const dismissed = signal(sessionStorage.getItem(DISMISSED_KEY)?.split(',') ?? []);

function dismiss(key: string): void {
  dismissed.value = [...dismissed.value, key].slice(-DISMISSED_MAX);
  sessionStorage.setItem(DISMISSED_KEY, dismissed.value.join());
}

export function OperationBadge({ operation: { state } }: { operation: Operation }) {
  return <Badge tone={TONES[state]}>{capitalize(state)}</Badge>;
}

/** Follows the user's own actions on every view. One that was dismissed returns with its result. */
export function OperationToasts({ overview }: { overview: Overview | null }) {
  const { operations = [], clusters = [], drainedProxies = [] } = overview ?? {};
  const session = useContext(SessionContext);
  const toKey = ({ id, state }: Operation) => `${id} ${state}`;
  // Whoever stops the host may come back to this page much later.
  const isInForce = ({ id, action, state }: Operation) =>
    action.kind === 'drain' &&
    state === 'succeeded' &&
    drainedProxies.includes(action.proxy) &&
    operations.find((each) => 'proxy' in each.action && each.action.proxy === action.proxy)?.id ===
      id;
  const visible = operations
    .filter(({ actor }) => actor === session?.actor)
    .filter(
      (each) => isInForce(each) || getServerTime() - (each.endedAt ?? 0) < LINGER_MS[each.state],
    )
    .filter((operation) => !dismissed.value.includes(toKey(operation)))
    .slice(0, 3);
  const renderProgress = ({ action, cluster, state }: Operation) => {
    const isMigrating = state === 'running' && ['scale', 'rebalance'].includes(action.kind);
    const migration = isMigrating && clusters.find(({ name }) => name === cluster)?.migration;
    return migration && <Progress label="Progress of the operation" done={migration.done} />;
  };
  return (
    <section class="toasts" aria-label="Current operations" aria-live="polite">
      {visible.map((operation) => (
        <div key={operation.id} class="toast">
          <div class="row">
            <strong class="grow">{describeAction(operation.action)}</strong>
            <OperationBadge operation={operation} />
            <IconButton icon="close" label="Dismiss" onClick={() => dismiss(toKey(operation))} />
          </div>
          <div class="muted" aria-live={operation.state === 'running' ? 'off' : 'polite'}>
            <Message text={operation.message} />
            {renderProgress(operation)}
          </div>
        </div>
      ))}
    </section>
  );
}
