import { parseNodeAddress } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { silentLogger, type LogFields, type Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { integerParameter, readOnlyParameter } from '../../src/control/config-table.ts';
import { createProxyControl } from '../../src/member/proxy-control.ts';
import { type ProxyControl } from '../../src/control/control-plane.ts';
import type { ReplicationSettings } from '../../src/control/control-state.ts';
import type { StatsSource } from '../../src/stats/proxy-stats.ts';
import { Connector } from '../../src/sockets/connector.ts';

/** Statistics of a proxy that has served a single command. */
export const IDLE_STATS: StatsSource = {
  count: () => 0,
  calls: { commandsTotal: 1, opsPerSecond: 0, listCommands: () => [], errorTypes: [] },
  countOwnLookups: () => ({ hits: 0, misses: 0 }),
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

/** Creates a proxy's control plane without client sockets. */
export function createControl(
  announceAddress: string,
  options: { logger?: Logger; replication?: Partial<ReplicationSettings> } = {},
): ProxyControl {
  let maxclients = 10_000;
  const connector = new Connector({ tls: null, logger: silentLogger });
  return createProxyControl({
    servers: connector,
    peers: connector,
    tls: { mode: 'disabled', expiresAt: null },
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
    stats: () => IDLE_STATS,
    replication: options.replication ?? {},
  });
}

/** Executes one command and returns the encoded reply. */
export function executeControl(
  control: ProxyControl,
  command: readonly (string | Uint8Array)[],
  protocol: 2 | 3 = 2,
): string {
  const writer = new RespWriter(protocol);
  const args = command.map((arg) => Buffer.from(arg));
  const session = { protocol, isStandalone: false, isReplicaPort: false, fromServers: [] };
  if (/^umctl$/i.test(String(args[0])))
    return control.begin(args, session, () => undefined)!.toString();
  control.execute(args, session, writer);
  return writer.take().toString();
}

/** A logger that records its lines so that tests can wait for them. */
export class RecordingLogger implements Logger {
  readonly lines: {
    readonly level: keyof Logger;
    readonly fields: LogFields;
    readonly message: string;
  }[] = [];
  #wake: () => void = () => undefined;

  debug(fields: LogFields, message: string): void {
    this.#add('debug', fields, message);
  }

  info(fields: LogFields, message: string): void {
    this.#add('info', fields, message);
  }

  warn(fields: LogFields, message: string): void {
    this.#add('warn', fields, message);
  }

  error(fields: LogFields, message: string): void {
    this.#add('error', fields, message);
  }

  /** Returns the messages that were logged as warnings, starting at this line. */
  listWarnings(from = 0): string[] {
    return this.lines
      .slice(from)
      .flatMap(({ level, message }) => (level === 'warn' ? message : []));
  }

  /** Resolves once `isDone` returns true. It is checked after each log line. */
  async until(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #add(level: keyof Logger, fields: LogFields, message: string): void {
    this.lines.push({ level, fields, message });
    this.#wake();
  }
}
