import { BROKER_ROUTES, type ConsoleRoute } from '@undermoon/broker-api';
import type { FastifyInstance } from 'fastify';
import { authorizeSender, getCaller, getSender } from './access-hook.ts';
import { createInProcessClient } from './in-process-client.ts';
import { decodeBody, withoutIdleTimeout } from './request-helpers.ts';
import type { ServerContext } from './route-definition.ts';

/** Serves a route of the web console. */
export function addConsoleRoute(
  app: FastifyInstance,
  context: ServerContext,
  route: ConsoleRoute,
): void {
  app.route<{ Params: Readonly<Record<string, string>> }>({
    method: route.method,
    url: route.path,
    // Only the leader's console knows the operations in progress.
    config: { access: route, needsLeader: route.role !== 'public' },
    handler: async (request, reply) => {
      const { originalUrl, params, query, headers } = request;
      const caller = getCaller(context, request);
      const sender = getSender(context, request);
      const response = await withoutIdleTimeout(request, () =>
        route.handle({
          originalUrl,
          params,
          query,
          headers,
          caller,
          body: route.method === 'POST' ? decodeBody(request) : undefined,
          checkAccess: (name, targetParams) => {
            const target = BROKER_ROUTES[name];
            const call = { method: target.method, params: targetParams, query: {} };
            authorizeSender(context, sender, { ...call, route: target });
          },
          createClient: () => createInProcessClient(context.handler, context.options, sender),
        }),
      );
      return reply.code(response.status).headers(response.headers).send(response.body);
    },
  });
}
