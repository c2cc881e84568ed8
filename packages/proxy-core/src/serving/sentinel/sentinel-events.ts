// Which events a subscriber gets. See docs/design/proxy.md#sentinel.
//
// Events such as `+switch-master` are derived by comparing views: snapshots of the proxies that can be named as master
// or replica. A suspect is a proxy that gets no new clients, but keeps those that it has.
import { hash } from 'node:crypto';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import {
  type NamedMaster,
  resolveMasters,
  type SentinelView,
} from '../../control/sentinel-view.ts';
import { matchesClientGlob } from '../../protocol/glob.ts';
import type { SentinelSession } from './sentinel-session.ts';

/** What one subscriber has been told about one master name. */
interface MasterWatch {
  /** Every address that a lookup has given the subscriber's host since the last switch. It may use any of them. */
  readonly addresses: readonly NodeAddress[];
  /** True while the name has no working master, as announced by `+sdown`. */
  readonly isDown: boolean;
}

type SentinelEvent = readonly [channel: string, message: string];

/** Turns successive views into the events of one subscriber. */
export class SubscriberWatch {
  /** The last view that was applied. */
  view: SentinelView;
  /** The subscriber's "host:port". Its host determines which proxy it is given as the master. */
  readonly #peer: string;
  /** What the subscriber has been told, by master name. */
  readonly #masters = new Map<string, MasterWatch>();

  constructor(view: SentinelView, peer: string) {
    this.view = view;
    this.#peer = peer;
    this.advance(view);
  }

  advance(view: SentinelView): readonly SentinelEvent[] {
    const previous = this.view;
    this.view = view;
    return resolveMasters(view, this.#peer).flatMap((master) => {
      const { name, address, isFallback } = master;
      // ioredis reconnects on an event for any name, so the names that no client uses have none.
      if (name !== view.cluster && !view.requested.includes(name)) return [];
      const before = this.#masters.get(name) ?? { addresses: [address], isDown: isFallback };
      const { watch, events } = advanceWatch(before, view, name, isFallback ? null : address);
      this.#masters.set(name, watch);
      return events.concat(listMemberEvents(previous, view, master));
    });
  }
}

/** Returns the events for the reader ports and Sentinel ports that have appeared or disappeared. */
function listMemberEvents(
  before: SentinelView,
  after: SentinelView,
  master: NamedMaster,
): SentinelEvent[] {
  const list = (channel: string, kind: 'readers' | 'sentinels'): SentinelEvent[] => {
    const [present, absent] = channel === '+sdown' ? [before, after] : [after, before];
    const unchanged = new Set(absent[kind]);
    return present[kind]
      .filter((address) => !unchanged.has(address))
      .map((address) => {
        const instance =
          kind === 'readers' ? `slave ${address}` : `sentinel ${hash('sha1', address)}`;
        return [
          channel,
          `${instance} ${format(address)} @ ${master.name} ${format(master.address)}`,
        ];
      });
  };
  return [
    ...list('+sdown', 'readers'),
    ...list('+slave', 'readers'),
    ...list('+sentinel', 'sentinels'),
  ];
}

/** Writes the messages for the events that a client has subscribed to. */
export function writeEvents(
  writer: RespWriter,
  events: readonly SentinelEvent[],
  { channels, patterns }: SentinelSession,
): void {
  // The client's patterns that match each channel, cached because many events share a channel.
  const matches = new Map<string, readonly Buffer[]>();
  for (const [channel, message] of events) {
    if (channels.has(channel)) writer.push(3).bulk('message').bulk(channel).bulk(message);
    const matching =
      matches.get(channel) ??
      Array.from(patterns, (text) => Buffer.from(text, 'latin1')).filter((pattern) =>
        matchesClientGlob(pattern, Buffer.from(channel)),
      );
    matches.set(channel, matching);
    for (const pattern of matching)
      writer.push(4).bulk('pmessage').bulk(pattern).bulk(channel).bulk(message);
  }
}

/**
 * Returns the events that take a subscriber to the current address of a name. Clients drop their connections on
 * `+switch-master`, so it waits while their proxy is only a suspect. `current` is `null` while the name has no working
 * master.
 */
function advanceWatch(
  { addresses, isDown }: MasterWatch,
  view: Pick<SentinelView, 'cluster' | 'suspects'>,
  name: string,
  current: NodeAddress | null,
): { readonly watch: MasterWatch; readonly events: readonly SentinelEvent[] } {
  const last = addresses.at(-1);
  if (current === null) {
    const isNews = last !== undefined && !isDown;
    const events: SentinelEvent[] = isNews ? [['+sdown', `master ${name} ${format(last)}`]] : [];
    return { watch: { addresses, isDown: last !== undefined }, events };
  }
  // Any proxy can serve the cluster's name. The other names stand for one database each, and switch at once.
  const usable = name === view.cluster ? view.suspects : [];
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
