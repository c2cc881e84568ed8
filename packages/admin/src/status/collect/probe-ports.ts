import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import {
  explainForeignReply,
  isUnknownSubcommand,
  parseProbeReply,
  PROBE_COMMAND,
  PROBE_WAIT_MS,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';

import type { NodeAccess } from '../../node-probe.ts';
import { toProbeTarget, type ProbeTarget, type ServiceTracker } from '../judge/service-tracker.ts';
import type { PortProbe, ServiceMember } from '../judge/service.ts';

/** The maximum number of proxies that are probed at once. */
export const PROBES_MAX = 100;

const LIMITS = {
  connectTimeoutMs: 2000,
  commandTimeoutMs: PROBE_WAIT_MS + 1000,
  replyBytesMax: 1024 * 1024,
};

/** Probes the ports of a proxy as a new client without a login, and records the results. Never rejects. */
export async function probePorts(
  tracker: ServiceTracker,
  { proxy, ports }: ProbeTarget,
  { tls }: NodeAccess,
): Promise<void> {
  const at = Date.now();
  const results = ports.map(async ({ port, address }): Promise<PortProbe> => {
    const client = new RedisControlClient({ address, tls, ...LIMITS });
    const result = await client.call(PROBE_COMMAND);
    client.destroy();
    if (!result.ok) {
      const isUsable = result.code === 'ERROR_REPLY' && isUnknownSubcommand(result.message);
      const error = explainForeignReply(result.message) ?? result.message;
      return { port, address, error: isUsable ? null : error, backends: null };
    }
    const reply = parseProbeReply(getReplyText(result.value) ?? '');
    return { port, address, error: null, backends: reply.ok ? reply.value.backends : null };
  });
  tracker.record(proxy, at, await Promise.all(results));
}

/** Probes the proxies that are in a cluster, a limited number at a time. */
export async function probeMembers(
  tracker: ServiceTracker,
  proxies: readonly (Parameters<typeof toProbeTarget>[0] & Pick<ServiceMember, 'cluster'>)[],
  access: NodeAccess,
): Promise<void> {
  const due = proxies.filter(({ cluster }) => cluster !== null).map(toProbeTarget);
  const workers = Array.from({ length: PROBES_MAX }, async () => {
    for (let next; (next = due.pop()) !== undefined;) await probePorts(tracker, next, access);
  });
  await Promise.all(workers);
}

/** Records what the broker's monitor sees. */
export async function fetchBrokerView(
  tracker: ServiceTracker,
  broker: BrokerClient,
): Promise<void> {
  const at = Date.now();
  try {
    tracker.recordBroker(at, (await broker.call('problems', {})).problems);
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    tracker.recordBroker(at, null);
  }
}
