// A proxy has one of two control planes: that of upstream mode, or that of a cluster member, which is loaded only if it
// is needed.
import type { ProxyControl } from './control/control-plane.ts';
import type { ProxyControlOptions } from './control/control-state.ts';
import type { ProxyOptions } from './options/options.ts';
import { UpstreamControl } from './upstream/upstream-control.ts';
import type { UpstreamWatcher } from './upstream/upstream-watcher.ts';

export type CreateControl = (options: ProxyControlOptions) => ProxyControl;

/**
 * Chooses the control plane, and loads its code. This happens at startup, because an upgrade may later replace the
 * files.
 */
export async function loadControlPlane(
  upstream: UpstreamWatcher | null,
  options: ProxyOptions,
): Promise<CreateControl> {
  if (upstream !== null) return (control) => new UpstreamControl(control, upstream, options);
  const { createProxyControl } = await import('./member-entry.ts');
  return createProxyControl;
}
