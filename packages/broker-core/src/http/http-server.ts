import {
  BROKER_ROUTES,
  parseRequest,
  type RouteContract,
  type RouteTag,
} from '@undermoon/broker-api';
import type { Logger } from '@undermoon/runtime';
import { LimitedResponse } from '@undermoon/runtime/node';
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import type { CustomRoute } from '../custom-route.ts';
import { BrokerError } from '../errors.ts';
import type { WatchHub } from '../store/watch-hub.ts';
import { addAccessHook, getCaller, identify } from './access-hook.ts';
import { redactTokens } from './access-policy.ts';
import { addAdmission } from './admission.ts';
import { addApiPage } from './api-page.ts';
import { handleUnknownRoute, routedUrl, stripQuery } from './api-paths.ts';
import { BROKER_HANDLERS } from './broker-routes.ts';
import { CLUSTER_HANDLERS } from './cluster-routes.ts';
import { addConsoleRoute } from './console-routes.ts';
import { addEventsRoute } from './events-route.ts';
import { FAILURE_HANDLERS, HIDDEN_CONFLICTS } from './failure-routes.ts';
import { handleClientError, sendError, toApiError } from './http-errors.ts';
import { isFromMonitor } from './in-process-client.ts';
import { MIGRATION_HANDLERS } from './migration-routes.ts';
import { addBodyReplay } from './mount.ts';
import { PROXY_HANDLERS } from './proxy-routes.ts';
import { decodeBody, withoutIdleTimeout } from './request-helpers.ts';
import { getOrigin, getRequestId } from './request-origin.ts';
import type { RouteHandler, RouteHandlers, ServerContext } from './route-definition.ts';
import { sendReply } from './send-reply.ts';
import { acceptTls } from './tls-listener.ts';
import { USER_HANDLERS } from './user-routes.ts';
import { addWatchRoute } from './watch-route.ts';

const URL_PARAMETER_LENGTH_MAX = 512;

type HandledRoute = keyof RouteHandlers<RouteTag>;

const HANDLERS: { readonly [N in HandledRoute]: RouteHandler<N> } = {
  ...BROKER_HANDLERS,
  ...CLUSTER_HANDLERS,
  ...USER_HANDLERS,
  ...MIGRATION_HANDLERS,
  ...PROXY_HANDLERS,
  ...FAILURE_HANDLERS,
};

/** Creates the broker's HTTP server without starting it. */
export function createHttpServer(context: ServerContext, hub: WatchHub): FastifyInstance {
  const { options } = context;
  const app = fastify({
    bodyLimit: options.bodyBytesMax,
    requestTimeout: options.requestTimeoutMs,
    connectionTimeout: options.requestTimeoutMs,
    http: {
      ServerResponse: LimitedResponse,
      maxHeaderSize: options.headerBytesMax,
      headersTimeout: options.requestTimeoutMs,
      // Interval at which Node.js checks for requests that have timed out.
      connectionsCheckingInterval: Math.min(Math.ceil(options.requestTimeoutMs / 4), 5000),
    },
    rewriteUrl: (request) => routedUrl(request, options.basePath),
    genReqId: getRequestId,
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: URL_PARAMETER_LENGTH_MAX },
    clientErrorHandler: handleClientError,
    frameworkErrors: (error, _request, reply) => {
      sendError(reply, toApiError(error));
    },
    forceCloseConnections: 'idle',
    return503OnClosing: false,
    // The contract validates requests. Without these, Fastify would load its own schema compilers at every start.
    schemaController: {
      compilersFactory: { buildValidator: rejectSchema, buildSerializer: rejectSchema },
    },
  });
  acceptTls(app, options.tls);
  const limit = addAdmission(app, options.connectionsMax);
  observeRequests(app, context);
  addAccessHook(app, context, limit);
  addBodyReplay(app);
  // Keep bodies as buffers. Routes that accept one check its content type and decode it themselves.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, next) => next(null, body));
  let name: HandledRoute;
  for (name in HANDLERS) addRoute(app, context, name);
  for (const route of options.routes) addCustomRoute(app, context, route);
  addEventsRoute(app, context, hub);
  for (const route of options.console?.routes ?? []) addConsoleRoute(app, context, route);
  addWatchRoute(app, {
    hub,
    authorize: (request) => void getCaller(context, request),
    identify: (request) => identify(context, request),
    clock: options.clock,
    heartbeatMs: options.watchHeartbeatMs,
    waitMsMax: options.watchWaitMsMax,
    bufferBytesMax: options.watchBufferBytesMax,
  });
  addApiPage(app);
  app.setNotFoundHandler(handleUnknownRoute);
  app.setErrorHandler((error, request, reply) =>
    handleError(error, request, reply, options.logger),
  );
  return app;
}

// Adds the request ID to every response, records metrics, and logs requests (reads only at debug level).
function observeRequests(app: FastifyInstance, { metrics, options }: ServerContext): void {
  app.addHook('onRequest', (request, reply, done) => {
    reply.header('x-request-id', request.id);
    done();
  });
  app.addHook('onResponse', (request, reply, done) => {
    const { id: requestId, method, ip: remoteAddress } = request;
    const { statusCode: code, elapsedTime: tookMs } = reply;
    const route = request.routeOptions.url ?? 'none';
    // The monitor's own requests would hide the load and the latency that the broker's clients see.
    if (!isFromMonitor(request.raw.socket))
      metrics.observeRequest({ method, route, code }, tookMs / 1000);
    const level = method === 'GET' || method === 'HEAD' ? 'debug' : 'info';
    options.logger[level](
      { requestId, method, path: getLoggedPath(request), code, tookMs, remoteAddress },
      'request completed',
    );
    done();
  });
}

// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- N ties the handler to its request
function addRoute<N extends HandledRoute>(
  app: FastifyInstance,
  context: ServerContext,
  name: N,
): void {
  const route: RouteContract = BROKER_ROUTES[name];
  const handler: RouteHandler<N> = HANDLERS[name];
  app.route<{ Params: Readonly<Record<string, string>> }>({
    method: route.method,
    url: route.path,
    config: { access: route },
    bodyLimit: route.hasLargeBody ? context.options.dumpBytesMax : context.options.bodyBytesMax,
    handler: async (request, reply) => {
      const caller = getCaller(context, request);
      const body = route.body && decodeBody(request);
      const parsed = parseRequest(name, { params: request.params, query: request.query, body });
      if (!parsed.ok) return sendError(reply, parsed);
      const { socket } = request.raw;
      const perRequest = {
        ...context,
        caller,
        origin: getOrigin(request, caller, context.options.token),
        isAdmin: caller.role === 'admin',
        isAbandoned: () => socket.destroyed,
      };
      const handle = () => handler(perRequest, parsed.value);
      try {
        const result = route.isLongRunning ? withoutIdleTimeout(request, handle) : handle();
        return await sendReply(reply, route, await result);
      } catch (error) {
        const isConflict = error instanceof BrokerError && error.code === 'ROLES_DIFFER';
        if (!isConflict || caller.clusters === null) throw error;
        throw new BrokerError('ROLES_DIFFER', HIDDEN_CONFLICTS);
      }
    },
  });
}

function addCustomRoute(app: FastifyInstance, context: ServerContext, route: CustomRoute): void {
  const { runner } = context;
  app.route<{ Params: Readonly<Record<string, string>> }>({
    method: route.method,
    url: route.path,
    config: { access: { role: route.role } },
    handler: async (request, reply) => {
      const origin = getOrigin(request, getCaller(context, request), context.options.token);
      const { params, query, headers, id: requestId } = request;
      const body = route.hasBody === true ? decodeBody(request) : undefined;
      const response = await route.handle(
        { params, query, headers, body, requestId },
        {
          state: () => runner.state,
          run: async (command) => (await runner.run(command, origin)).outcome,
        },
      );
      const { status = 200, headers: extraHeaders = {}, json, text } = response;
      reply.code(status).headers(extraHeaders);
      if (text !== undefined) return reply.type('text/plain; charset=utf-8').send(text);
      if (json === undefined) return reply.send();
      return reply.type('application/json').send(Buffer.from(JSON.stringify(json)));
    },
  });
}

function getLoggedPath({ url }: FastifyRequest): string {
  return redactTokens(stripQuery(url));
}

function handleError(
  error: unknown,
  request: FastifyRequest,
  reply: FastifyReply,
  logger: Logger,
): FastifyReply {
  const apiError = toApiError(error);
  if (apiError.code === 'INTERNAL') {
    const { id: requestId, method } = request;
    logger.error({ requestId, method, path: getLoggedPath(request), error }, 'request failed');
  }
  return sendError(reply, apiError);
}

function rejectSchema(): never {
  throw new Error('a broker route must not have a Fastify schema');
}
