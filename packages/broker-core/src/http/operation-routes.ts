import {
  auditEntryToJson,
  auditQuerySchema,
  brokersToJson,
  parseBrokerAddress,
} from '@undermoon/broker-api';
import { formatMetrics, METRICS_CONTENT_TYPE } from '@undermoon/runtime';
import { PROCESS_METRICS } from '@undermoon/runtime/node';
import { BrokerError } from '../errors.ts';
import { isShared } from '../persistence/meta-storage.ts';
import {
  document,
  json,
  parseQuery,
  type RouteCall,
  type RouteContext,
  type RouteReply,
  type RouteDefinition,
} from './route-definition.ts';

/** Routes for operating a broker: readiness, the list of brokers, metrics, the audit log and the API description. */
export const OPERATION_ROUTES: readonly RouteDefinition[] = [
  { route: 'ready', handle: readiness },
  { route: 'brokers', handle: listBrokers },
  { route: 'certificate', handle: certificate },
  { route: 'metrics', handle: metrics },
  { route: 'audit', handle: audit },
  { route: 'openApi', handle: ({ apiDocument }) => document(apiDocument) },
];

// A load balancer sends no traffic to an unready broker, so this handler retries a failed storage itself. Otherwise
// nothing would notice that it has recovered.
async function readiness({ runner, options, isStopping }: RouteContext): Promise<RouteReply> {
  const { storage, readAgeMsMax } = options;
  if (isStopping()) {
    return { ok: false, code: 'SHUTTING_DOWN', message: 'the broker is shutting down' };
  }
  if (isShared(storage)) {
    try {
      await storage.refresh(readAgeMsMax);
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      return notReady(`cannot read the storage: ${error.message}`);
    }
    if (storage.writer.kind === 'none') return notReady('no leader has been elected');
  }
  if (runner.saveFailure !== null) await runner.run({ kind: 'purge-failures' });
  if (runner.saveFailure !== null) return notReady(formatSaveFailure(runner.saveFailure));
  return json({ status: 'ready' });
}

function formatSaveFailure({ message, cause }: BrokerError): string {
  const reason = cause instanceof Error ? cause.message : message;
  return `the broker cannot save its metadata (${reason}); free up disk space or repair the disk`;
}

function notReady(message: string): RouteReply {
  return { ok: false, code: 'NOT_READY', message };
}

async function listBrokers({ options, getAdvertisedUrl }: RouteContext): Promise<RouteReply> {
  const { storage } = options;
  const self = getAdvertisedUrl();
  const urls = isShared(storage) ? await storage.listBrokers?.() : [];
  if (urls === undefined || self === null) return json(brokersToJson({ brokers: null }));
  const writer = isShared(storage) ? storage.writer : null;
  // A broker that has just started may not have registered itself yet.
  const brokers = [...new Set([self, ...urls])].toSorted().flatMap((url) => {
    const address = parseBrokerAddress(url.replace(/^http:\/\/(?=[^/]+:\d+$)/, ''));
    const isLeader =
      writer?.kind === 'other' ? url === writer.url : url === self && writer?.kind !== 'none';
    return address === null ? [] : [{ address, isLeader }];
  });
  return json(brokersToJson({ brokers }));
}

function certificate({ options: { tls } }: RouteContext): RouteReply {
  const { expiresAt } = tls;
  return json({ expires_at: expiresAt === null ? null : Math.floor(expiresAt / 1000) });
}

async function metrics({ metrics: registry }: RouteContext): Promise<RouteReply> {
  const text = (await registry.text()) + formatMetrics(PROCESS_METRICS, undefined);
  return { ok: true, kind: 'text', text, type: METRICS_CONTENT_TYPE };
}

function audit(context: RouteContext, call: RouteCall): RouteReply {
  const query = parseQuery(call, auditQuerySchema);
  return json({ entries: context.audit.list(query).map(auditEntryToJson) });
}
