import { metaStoreToJson, type RunningBroker } from '@undermoon/broker-api';
import { parseBrokerAddress, redactMetaStore } from '@undermoon/broker-api/internal';
import { formatMetrics, isInstance, METRICS_CONTENT_TYPE, ok } from '@undermoon/runtime';
import { PROCESS_METRICS } from '@undermoon/runtime/node';
import manifest from '../../package.json' with { type: 'json' };
import { getUsers } from '../core/operations/user-ops.ts';
import type { StoreError } from '../core/state/command.ts';
import { compareText } from '../core/state/model.ts';
import { parseDump } from '../core/state/restore.ts';
import { BrokerError } from '../errors.ts';
import { isShared } from '../persistence/meta-storage.ts';
import type { AuditedCommand } from '../store/mutation.ts';
import { generateToken, getVisibleState, isAuthenticating } from './access-policy.ts';
import {
  EMPTY,
  mutate,
  type RouteContext,
  type RouteHandlers,
  type RouteReply,
} from './route-definition.ts';
import { checkUsers } from './user-routes.ts';

// The undermoon version whose HTTP API this broker implements. Peers read it as the broker's version.
const API_COMPATIBILITY_VERSION = '0.6.2';

/** Handlers for operating a broker, for its entire metadata and for its tokens. */
export const BROKER_HANDLERS: RouteHandlers<'broker'> = {
  health: () => ok({ status: 'ok' }),
  ready: readiness,
  version: () => ok(API_COMPATIBILITY_VERSION),
  release: () => ok({ version: manifest.version }),
  brokers: async (context) => ok({ brokers: await listBrokers(context) }),
  openApi: ({ getApiDocument }) => ok(getApiDocument()),
  audit: ({ audit }, { query }) => ok({ entries: audit.list(query) }),
  config: ({ replicator }) => ok({ replicaAddresses: replicator.replicas }),
  epoch: ({ runner }) => ok(runner.state.globalEpoch),
  setEpoch: (context, { params }) => mutate(context, { kind: 'set-epoch', ...params }),
  metadata: ({ runner }) => ok(metaStoreToJson({ ...runner.state, timeline: undefined })),
  topology: ({ caller, runner }) => ok(redactMetaStore(getVisibleState(caller, runner.state))),

  problems: async ({ options, caller }) =>
    ok({ problems: (await options.monitor?.listProblems(caller.clusters)) ?? null }),

  certificate: ({ options: { tls } }) =>
    ok({ expiresAt: tls.expiresAt === null ? null : Math.floor(tls.expiresAt / 1000) }),

  async members({ caller, options, runner, memberWatch, links }, { query }) {
    const { storage, failureQuorum, installation } = options;
    const kind = installation === null ? {} : { installation };
    if (caller.clusters !== null) return ok({ controlPlane: null, ...kind });
    if (query.checkLinks) await links.refresh();
    const store = isShared(storage) ? storage.members : undefined;
    const recorded = isShared(storage) ? storage.recordedMembers : undefined;
    const members =
      memberWatch.members ?? (await store?.load()) ?? links.checkRecorded(recorded ?? []);
    const usesSpares = !runner.state.enableOrderedProxy;
    const etcd = store?.security ?? null;
    return ok({
      controlPlane: {
        members,
        failureQuorum: failureQuorum ?? 1,
        usesSpares,
        etcd,
        links: links.getFindings(),
      },
      ...kind,
    });
  },

  forgetMember(context, { body: { name: member } }) {
    const isForgotten = context.memberWatch.forget(member);
    if (isForgotten) recordInAuditLog(context, { kind: 'forget-member', member });
    return ok({ isForgotten });
  },

  async metrics({ metrics }) {
    const value = (await metrics.text()) + formatMetrics(PROCESS_METRICS, undefined);
    return { ok: true, value, contentType: METRICS_CONTENT_TYPE };
  },

  setConfig(context, { body: { replicaAddresses } }) {
    context.replicator.replicas = replicaAddresses;
    recordInAuditLog(context, { kind: 'set-config', replicaAddresses });
    return EMPTY;
  },

  async restoreMetadata(context, { query, body }) {
    const { isStandby } = query;
    // A standby mirrors the primary's tokens.
    const withTokens = isStandby || query.withTokens;
    const store = parseDump(body);
    if (!store.ok) return store;
    for (const each of store.value.clusters.values()) checkUsers(getUsers(each).users);
    // A restore does not undo history, but a standby mirrors that of its primary.
    const timeline = isStandby ? (store.value.timeline ?? []) : undefined;
    const command = { kind: 'restore', store: { ...store.value, timeline }, withTokens } as const;
    const { state, outcome, events } = await context.runner.run(command, context.origin);
    if (!outcome.ok) return outcome;
    const ignored = [...store.value.tokens.keys()].filter((name) => !state.tokens.has(name));
    if (ignored.length > 0) {
      context.options.logger.warn({ tokenNames: ignored }, 'tokens in the dump were not restored');
    }
    // A standby must not raise its epoch above the primary's.
    if (!isStandby && events.length > 0) await context.recovery.afterRestore();
    return EMPTY;
  },

  async recoverEpochs({ recovery, origin }, { query }) {
    const { outcome, unreachable } = await recovery.recover(query.isForced, origin);
    return outcome.ok ? ok({ failedAddresses: unreachable.toSorted() }) : outcome;
  },

  // The response schema has no hashes or payloads, so they are not sent.
  tokens: ({ runner }) =>
    ok({
      tokens: [...runner.state.tokens.values()].toSorted((a, b) => compareText(a.name, b.name)),
    }),

  async createToken(context, { params: { tokenName: name }, body: grant }) {
    if (!isAuthenticating(context.options)) {
      const message =
        'this broker does not authenticate requests, so a token would restrict nothing; set token_file on the broker first';
      throw new BrokerError('INVALID_REQUEST', message);
    }
    const isJoin = grant.role === 'join';
    const isMismatch = [grant.hash, grant.payload].some((each) => (each !== undefined) !== isJoin);
    if (isMismatch || (isJoin && (grant.expiresAt === undefined || grant.clusters !== null))) {
      const message =
        'the role join requires expires_at, hash and payload, and takes no clusters; other roles take no hash or payload';
      throw new BrokerError('INVALID_BODY', message, { field: 'role' });
    }
    const { secret, hash } = grant.hash ? { secret: '', hash: grant.hash } : generateToken();
    const token = { name, ...grant, createdAt: context.applyContext().nowSeconds, hash };
    const reply = await mutate(context, { kind: 'create-token', token });
    return reply.ok ? ok({ token: secret }) : reply;
  },

  joinPayload(context) {
    const { payload } = context.caller;
    // In-process callers, and those of a broker without authentication, have no token.
    if (payload === undefined) throw new BrokerError('FORBIDDEN', 'a join token is required');
    recordInAuditLog(context, { kind: 'fetch-join-payload' });
    return ok({ payload, time: context.options.clock.now() });
  },

  revokeToken: (context, { params }) => mutate(context, { kind: 'revoke-token', ...params }),
};

function recordInAuditLog(context: RouteContext, command: AuditedCommand): void {
  const { runner, origin } = context;
  const epoch = runner.state.globalEpoch;
  context.onMutation({ command, origin, epochBefore: epoch, epochAfter: epoch, outcome: 'ok' });
}

// A load balancer sends no traffic to an unready broker, so this handler retries a failed storage itself. Otherwise
// nothing would notice that it has recovered.
async function readiness({
  runner,
  options,
  isStopping,
}: RouteContext): Promise<RouteReply<'ready'>> {
  const { storage, readAgeMsMax } = options;
  if (isStopping()) {
    return { ok: false, code: 'SHUTTING_DOWN', message: 'the broker is shutting down' };
  }
  if (isShared(storage)) {
    try {
      await Promise.all([storage.refresh(readAgeMsMax), storage.checkWritable?.()]);
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      return notReady(`cannot use the storage: ${error.message}`);
    }
    if (storage.writer.kind === 'none') return notReady('no leader has been elected');
  }
  if (runner.saveFailure !== null) await runner.run({ kind: 'purge-failures' });
  if (runner.saveFailure !== null) return notReady(formatSaveFailure(runner.saveFailure));
  return ok({ status: 'ready' });
}

function formatSaveFailure({ message, cause }: BrokerError): string {
  const reason = isInstance(cause, Error) ? cause.message : message;
  return `the broker cannot save its metadata (${reason}); make its storage writable again`;
}

function notReady(message: string): StoreError {
  return { ok: false, code: 'NOT_READY', message };
}

async function listBrokers({
  options,
  getAdvertisedUrl,
}: RouteContext): Promise<RunningBroker[] | null> {
  const { storage } = options;
  const self = getAdvertisedUrl();
  const urls = isShared(storage) ? await storage.listBrokers?.() : [];
  if (urls === undefined || self === null) return null;
  const writer = isShared(storage) ? storage.writer : null;
  // A broker that has just started may not have registered itself yet.
  return [...new Set([self, ...urls])].toSorted().flatMap((url) => {
    const address = parseBrokerAddress(url.replace(/^http:\/\/(?=[^/]+:\d+$)/, ''));
    const isLeader =
      writer?.kind === 'other' ? url === writer.url : url === self && writer?.kind !== 'none';
    return address === null ? [] : [{ address, isLeader }];
  });
}
