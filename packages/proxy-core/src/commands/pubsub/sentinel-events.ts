// Which subscriptions are for Sentinel events, and which events a subscriber gets. See docs/decisions/0044-sentinel.md.
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { SentinelView } from '../../request/sentinel-view.ts';
import type { Session } from '../../session/session.ts';
import type { TopicKind } from '../../session/subscriptions.ts';

/** The events that client libraries subscribe to. Most of them are never sent. */
const EVENTS =
  '(?:switch-master|[so]down|sentinel|reset-master|failover-end|(?:slave|replica)(?:-reconf-done)?)';
const CHANNEL = new RegExp(`^[+-]${EVENTS}$`);
/** node-redis subscribes to `[-+]sdown`, and to `switch-master` without a sign. */
const PATTERN = new RegExp(`^(?:(?:[+-]|\\[-\\+\\]|\\[\\+-\\])${EVENTS}|switch-master)$`);

/** Checks whether a subscription gets Sentinel events instead of published messages. */
export function isSentinelTopic(session: Session, kind: TopicKind, name: string): boolean {
  if (kind !== 'pattern') return kind === 'channel' && CHANNEL.test(name);
  return PATTERN.test(name) || (name === '*' && session.usesSentinel);
}

/** Lettuce's `MasterReplica` follows events with `PSUBSCRIBE *`, on connections that send nothing else. */
export function isLettuce({ libraryName }: Session): boolean {
  return libraryName.startsWith('Lettuce');
}

/** What one subscriber has been told about one master name. */
export interface MasterWatch {
  /** Every address that a lookup has given its host since the last switch. It may be connected to any of them. */
  readonly addresses: readonly NodeAddress[];
  readonly isDown: boolean;
}

export const NEW_WATCH: MasterWatch = { addresses: [], isDown: false };

export type SentinelEvent = readonly [channel: string, message: string];

/**
 * Returns the events that take a subscriber to the current address of a name. Clients drop their connections on
 * `+switch-master`, so those of the cluster's name get none while their proxy remains usable.
 */
export function advanceWatch(
  { addresses, isDown }: MasterWatch,
  view: Pick<SentinelView, 'cluster' | 'candidates' | 'suspects'>,
  name: string,
  current: NodeAddress | null,
): { readonly watch: MasterWatch; readonly events: readonly SentinelEvent[] } {
  const last = addresses.at(-1);
  if (current === null) {
    const isNews = last !== undefined && !isDown;
    const events: SentinelEvent[] = isNews ? [['+sdown', `master ${name} ${format(last)}`]] : [];
    return { watch: { addresses, isDown: last !== undefined }, events };
  }
  const usable = name === view.cluster ? [...view.candidates, ...view.suspects] : [];
  const others = addresses.filter((address) => address !== current);
  const lost = others.find((address) => !usable.includes(address));
  if (lost === undefined) {
    const events: SentinelEvent[] = isDown ? [['-sdown', `master ${name} ${format(current)}`]] : [];
    return { watch: { addresses: [...others, current], isDown: false }, events };
  }
  const events: SentinelEvent[] = [
    ['+switch-master', `${name} ${format(lost)} ${format(current)}`],
    // Redis Sentinel sends this too, and node-redis depends on it.
    ['+slave', `slave ${lost} ${format(lost)} @ ${name} ${format(current)}`],
  ];
  return { watch: { addresses: [current], isDown: false }, events };
}

function format(address: NodeAddress): string {
  return `${getAddressHost(address)} ${getAddressPort(address)}`;
}
