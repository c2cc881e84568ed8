import { getAddressHost, parseNodeAddress } from '@undermoon/cluster-meta';
import { err, ok } from '@undermoon/runtime';
import {
  drainedProxies,
  findHandoverBlocker,
  findStopBlocker,
  listProxiesToCheckForDrain,
  listProxiesToCheckForStop,
} from '../core/operations/drain-ops.ts';
import { addProxy } from '../core/operations/proxy-ops.ts';
import { readdressProxy } from '../core/operations/readdress-proxy.ts';
import { findProxyCluster } from '../core/state/model.ts';
import { paginate } from '../core/state/query.ts';
import { listScrapeTargets } from '../core/state/scrape-targets.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { canSeeProxy, getVisibleState } from './access-policy.ts';
import { checkIdentities, checkNewServers, eraseServers } from './new-servers.ts';
import { mutate, type RouteHandlers } from './route-definition.ts';
import { checkSharedLogin } from './shared-login.ts';
import { switchOver, takeTurn } from './switch-over.ts';

const UNREGISTERED = err('PROXY_NOT_FOUND', 'address: not a registered proxy');

/** Handlers for the registration and maintenance of proxies. */
export const PROXY_HANDLERS: RouteHandlers<'proxies'> = {
  proxyAddresses: ({ caller, runner }, { query }) =>
    ok({ addresses: paginate(getVisibleState(caller, runner.state).proxies.keys(), query) }),

  proxy({ caller, runner, cache, recovery, isAdmin }, { params }) {
    const address = parseNodeAddress(params.address);
    const isFree = address !== null && findProxyCluster(runner.state, address) === null;
    // The proxy may belong to a cluster that this broker has lost. Metadata for a free proxy would make it leave.
    const mayBeMember = isFree && recovery.differences !== null;
    return ok(
      address === null || mayBeMember || !canSeeProxy(caller, runner.state, address)
        ? { proxy: null }
        : cache.proxy(runner.state, address, isAdmin),
    );
  },

  async proxyStatus({ runner, options }, { params: { address } }) {
    // The broker logs in with the control password, so the caller must not be able to choose the server.
    if (!runner.state.proxies.has(address)) return UNREGISTERED;
    return ok({ replies: await options.proxyGateway.relayStatus(address) });
  },

  async proxyKeys({ runner, options }, { params: { address }, body }) {
    const cluster = runner.state.proxies.get(address)?.cluster ?? null;
    if (cluster === null) {
      return { ok: false, code: 'PROXY_NOT_FOUND', message: 'address: not a member of a cluster' };
    }
    return ok(await options.proxyGateway.relayKeys(address, cluster, body.command));
  },

  async addProxy(context, { body }) {
    const { proxyAddress, nodes, host, index, zone, weight, replicaAddress, metricsAddress } = body;
    const address = parseNodeAddress(proxyAddress);
    if (address === null) {
      const message = 'proxy_address: expected an address "host:port"';
      return { ok: false, code: 'INVALID_PROXY_ADDRESS', message, field: 'proxy_address' };
    }
    const command = {
      kind: 'add-proxy',
      address,
      nodeAddresses: nodes,
      host: host ?? getAddressHost(address),
      index,
      zone,
      weight,
      replicaAddress,
      ...(metricsAddress === undefined ? {} : { metricsAddress }),
    } as const;
    const [{ needsRecovery, assignedTo }, refusal, duplicate] = await Promise.all([
      context.recovery.beforeRegistration(address),
      body.erase ? null : checkNewServers(context, command),
      checkIdentities(context, addProxy(context.runner.state, command).state, address),
    ]);
    if (duplicate !== null) return duplicate;
    // A broker that is behind its proxies does not know whose data is needed, and has to learn about all of them.
    const isRecovering = context.recovery.differences !== null;
    if (body.erase && isRecovering) {
      const message =
        'cannot erase servers until the broker has recovered the newer metadata of its proxies';
      return { ok: false, code: 'ROLES_DIFFER', message };
    }
    const error = body.erase ? await eraseServers(context, command) : refusal;
    if (error !== null && !isRecovering) return error;
    const cluster = body.cluster ?? assignedTo;
    const reply = await mutate(context, {
      ...command,
      ...(cluster && { cluster }),
      ...(needsRecovery && { needsRecovery }),
    });
    await context.recovery.afterRegistration(address);
    return reply;
  },

  removeProxy: (context, { params }) => mutate(context, { kind: 'remove-proxy', ...params }),

  assignProxy: (context, { params, body, query }) =>
    (query.isForced ? null : checkSharedLogin(context.runner.state, { ...params, ...body })) ??
    mutate(context, { kind: 'assign-proxy', ...params, ...body }),

  locateProxy: (context, { params, body }) =>
    mutate(context, { kind: 'locate-proxy', ...params, ...body }),

  async readdressProxy(context, { params, body }) {
    const command = { kind: 'readdress-proxy', ...params, ...body } as const;
    const { state } = readdressProxy(context.runner.state, command);
    return (await checkIdentities(context, state, body.proxyAddress)) ?? mutate(context, command);
  },

  drainProxy: (context, { params: { address }, query }) =>
    switchOver(context, {
      cluster: context.runner.state.proxies.get(address)?.cluster ?? null,
      listProxies: () => listProxiesToCheckForDrain(context.runner.state, address),
      waitsForReplicas: true,
      createCommand: (step) => ({ kind: 'drain', address, ...query, ...step }),
    }),

  async stopBlocker(context, { params: { address } }) {
    const { runner, options, recovery } = context;
    if (!runner.state.proxies.has(address)) return UNREGISTERED;
    // A drain polls this route. Queries would slow down the proxies that are switching over, while their clients wait.
    const handover = findHandoverBlocker(runner.state, address);
    const proxies = handover === null ? listProxiesToCheckForStop(runner.state, address) : [];
    const statuses = await collectStatuses(proxies, options.proxyGateway.fetchStatus);
    if (recovery.differences !== null)
      return err('ROLES_DIFFER', 'the proxies have newer metadata than this broker');
    const blocker =
      handover ?? findStopBlocker(runner.state, address, statuses, context.applyContext());
    return ok({ blocker });
  },

  // A drain continues after its caller has given up, and would otherwise take effect after this request.
  undrainProxy: (context, { params: { address }, query }) =>
    takeTurn(context, context.runner.state.proxies.get(address)?.cluster ?? null, () =>
      mutate(context, { kind: 'undrain', address, ...query }),
    ),

  drainedProxies: ({ caller, runner }) =>
    ok({ addresses: drainedProxies(getVisibleState(caller, runner.state)) }),

  scrapeTargets: ({ caller, runner }, { query }) =>
    ok(listScrapeTargets(getVisibleState(caller, runner.state), query.port)),
};
