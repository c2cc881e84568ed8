import { COMMANDS_PROCESSED } from '../../src/stats/loop-counters.ts';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { silentLogger, type LogFields, type Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { integerParameter, readOnlyParameter } from '../../src/control/config-table.ts';
import { createProxyControl, type ProxyControl } from '../../src/control/proxy-control.ts';
import type { ReplicationSettings } from '../../src/control/control-state.ts';
import type { ProxyStats } from '../../src/stats/proxy-stats.ts';

/** A proxy that has hardly done anything. */
export const NO_STATS: ProxyStats = {
  count: (counter) => (counter === COMMANDS_PROCESSED ? 1 : 0),
  uptimeSeconds: 1,
  connectedClients: 1,
  dedicated: {
    reservedCount: 0,
    idleCount: 0,
    blockedCount: 0,
    refusedCount: 0,
    trackingCount: 0,
  },
  pubsub: {
    channelCount: 0,
    patternCount: 0,
    shardChannelCount: 0,
    clientCount: 0,
    linkCount: 0,
    readyLinkCount: 0,
  },
  limits: [['clients_max', 10_000]],
  connectionsMax: 10_000,
  connectionsReceived: 1,
  connectionsRejected: 0,
  backends: [],
  loopClients: [],
};

/** The control side of a proxy without sockets for clients. */
export function controlAt(
  announceAddress: string,
  options: { logger?: Logger; replication?: Partial<ReplicationSettings> } = {},
): ProxyControl {
  let maxclients = 10_000;
  return createProxyControl({
    announceAddress: parseNodeAddress(announceAddress)!,
    announceReplicaAddress: null,
    config: [
      readOnlyParameter('save', () => ''),
      readOnlyParameter('appendonly', () => 'no'),
      readOnlyParameter('notify-keyspace-events', () => ''),
      integerParameter({
        name: 'maxclients',
        min: 1,
        max: 4_294_967_295,
        read: () => maxclients,
        write: (value) => {
          maxclients = value;
        },
      }),
    ],
    logger: options.logger ?? silentLogger,
    clock: systemClock,
    version: '1.2.3',
    onShutdown: () => undefined,
    resetStats: () => undefined,
    stats: () => NO_STATS,
    replication: options.replication ?? {},
  });
}

/** The reply to one command, as text. */
export function askControl(
  control: ProxyControl,
  words: readonly (string | Uint8Array)[],
  protocol: 2 | 3 = 2,
): string {
  const writer = new RespWriter(protocol);
  const args = words.map((word) => Buffer.from(word));
  control.execute(
    args,
    { protocol, isPlain: false, isReplicaPort: false, fromServers: [] },
    writer,
  );
  return writer.take().toString();
}

/** A logger whose lines can be awaited. */
export class WatchedLogger implements Logger {
  readonly lines: { readonly fields: LogFields; readonly message: string }[] = [];
  #wake: () => void = () => undefined;

  debug(fields: LogFields, message: string): void {
    this.#add(fields, message);
  }

  info(fields: LogFields, message: string): void {
    this.#add(fields, message);
  }

  warn(fields: LogFields, message: string): void {
    this.#add(fields, message);
  }

  error(fields: LogFields, message: string): void {
    this.#add(fields, message);
  }

  /** Resolves when `isDone` holds; it is asked again after each line. */
  async until(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #add(fields: LogFields, message: string): void {
    this.lines.push({ fields, message });
    this.#wake();
  }
}
