import { signal } from '@preact/signals';
import type { CLUSTER_DEFAULTS } from '@undermoon/cluster-meta';
import type { ComponentChildren } from 'preact';
import { useContext } from 'preact/hooks';

import type { Action, ActionKind, ClusterSummary, SettingView } from '../../src/api-types.ts';
import { SessionContext } from '../api.ts';

/** The browser cannot load that package, so the type keeps these values equal to the broker's. */
export const NEW_CLUSTER: typeof CLUSTER_DEFAULTS = { replicas: 1, durability: 'replicated' };

const VERBS: Record<ActionKind, string> = {
  create: 'Create cluster',
  scale: 'Scale',
  rebalance: 'Rebalance',
  pause: 'Pause migrations',
  resume: 'Resume migrations',
  cancel: 'Cancel migrations',
  drain: 'Drain',
  undrain: 'Undrain',
  failover: 'Fail over',
  configure: 'Change',
  delete: 'Delete cluster',
};

/** An action in its dialog. `setting` is the one that it changes, unless the user has yet to name it. */
export type Draft = Action & { readonly setting?: SettingView };

/** The action whose dialog is open. */
export const openAction = signal<Draft | null>(null);

export function getVerb(action: Action): string {
  if (action.kind === 'configure' && action.name === '') return 'Add Redis setting';
  if (action.kind === 'configure' && action.value === null) return 'Reset';
  return action.kind === 'failover' && action.force ? 'Force failover' : VERBS[action.kind];
}

/** Names an action and its target: `Scale demo`. */
export function describeAction(action: Action): string {
  if (action.kind === 'create') return VERBS.create;
  if (action.kind === 'configure') return `${getVerb(action)} ${action.name}`.trim();
  if (action.kind === 'failover') return `${getVerb(action)} ${action.node ?? action.proxy}`;
  if (['pause', 'resume', 'cancel'].includes(action.kind)) return VERBS[action.kind];
  return `${VERBS[action.kind]} ${'proxy' in action ? action.proxy : action.cluster}`;
}

/** Opens the dialog of an action. It renders nothing if the token does not allow the action. */
export function ActionButton({ action, look = '' }: { action: Draft; look?: string }) {
  if (!useContext(SessionContext)?.actions.includes(action.kind)) return null;
  return (
    <button
      type="button"
      class={`button ${look}`}
      aria-label={describeAction(action)}
      aria-haspopup="dialog"
      onClick={() => (openAction.value = action)}
    >
      {getVerb(action)}
    </button>
  );
}

export function CreateButton({ look = '' }: { look?: string }) {
  return (
    <ActionButton look={look} action={{ kind: 'create', cluster: '', shards: 2, ...NEW_CLUSTER }} />
  );
}

export function ClusterActions(props: {
  cluster: ClusterSummary;
  look?: string;
  children?: ComponentChildren;
}) {
  const { cluster, look = '', children } = props;
  const { name, shardCount, plannedShardCount, replicas } = cluster;
  const size = { shards: plannedShardCount ?? shardCount, replicas };
  return (
    <span class="actions">
      <ActionButton look={look} action={{ kind: 'scale', cluster: name, ...size }} />
      <ActionButton look={look} action={{ kind: 'rebalance', cluster: name, by: 'memory' }} />
      {children}
    </span>
  );
}
