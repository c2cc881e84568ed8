import { BROKER_ROUTES } from '@undermoon/broker-api';
import type { Logger } from '@undermoon/runtime';
import { fastify, type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import type { CustomRoute } from '../custom-route.ts';
import { BrokerError } from '../errors.ts';
import { addAccessHook, getCaller, identify } from './access-hook.ts';
import { redactTokens } from './access-policy.ts';
import { addApiPage } from './api-page.ts';
import { handleUnknownRoute, stripQuery, routedUrl } from './api-paths.ts';
import { addEventsRoute } from './events-route.ts';
import { addConsoleRoute } from './console-routes.ts';
import { handleClientError, toApiError, sendError } from './http-errors.ts';
import { HIDDEN_CONFLICTS, ROUTES } from './http-routes.ts';
import { isFromConsole } from './in-process-client.ts';
import { addBodyReplay } from './mount.ts';
import { decodeBody, withoutIdleTimeout } from './request-helpers.ts';
import { getOrigin, getRequestId } from './request-origin.ts';
import type { ServerContext, RouteDefinition, RouteReply } from './route-definition.ts';
import { sendReply } from './send-reply.ts';
import { addAdmission } from './admission.ts';
import { acceptTls } from './tls-listener.ts';
import type { WatchHub } from '../store/watch-hub.ts';
import { addWatchRoute } from './watch-route.ts';

const URL_PARAMETER_LENGTH_MAX = 512;

/** Creates the broker's HTTP server without starting it. */
export function createHttpServer(context: ServerContext, hub: WatchHub): FastifyInstance {
  const { options } = context;
  const app = fastify({
    bodyLimit: options.bodyBytesMax,
    requestTimeout: options.requestTimeoutMs,
    connectionTimeout: options.requestTimeoutMs,
    http: {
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
  });
  acceptTls(app, options.tls);
  const limit = addAdmission(app, options.connectionsMax);
  observeRequests(app, context);
  addAccessHook(app, context, limit);
  addBodyReplay(app);
  // Keep bodies as buffers. Routes that accept one check its content type and decode it themselves.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, next) => next(null, body));
  for (const row of ROUTES) addRoute(app, context, row);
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
    // The console's own requests would hide the load and the latency that the broker's clients see.
    if (!isFromConsole(request.raw.socket))
      metrics.observeRequest({ method, route, code }, tookMs / 1000);
    const level = method === 'GET' || method === 'HEAD' ? 'debug' : 'info';
    options.logger[level](
      { requestId, method, path: getLoggedPath(request), code, tookMs, remoteAddress },
      'request completed',
    );
    done();
  });
}

function addRoute(app: FastifyInstance, context: ServerContext, row: RouteDefinition): void {
  const route = BROKER_ROUTES[row.route];
  app.route<{ Params: Readonly<Record<string, string>> }>({
    method: route.method,
    url: route.path,
    config: { access: route },
    bodyLimit: row.body === 'dump' ? context.options.dumpBytesMax : context.options.bodyBytesMax,
    handler: async (request, reply) => {
      const caller = getCaller(context, request);
      const perRequest = { ...context, caller, origin: getOrigin(request, caller) };
      const { params, query } = request;
      const body = row.body === undefined ? undefined : decodeBody(request);
      const { socket } = request.raw;
      const isAbandoned = (): boolean => socket.destroyed;
      const call = { params, query, body, isAdmin: caller.role === 'admin', isAbandoned };
      const handle = (): RouteReply | Promise<RouteReply> => row.handle(perRequest, call);
      try {
        const result = row.isLongRunning === true ? withoutIdleTimeout(request, handle) : handle();
        return await sendReply(request, reply, await result);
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
      const origin = getOrigin(request, getCaller(context, request));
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
