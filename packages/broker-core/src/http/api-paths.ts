import type { IncomingMessage } from 'node:http';
import { BROKER_ROUTES } from '@undermoon/broker-api';
import { API_PREFIX } from '@undermoon/broker-api/internal';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { sendError } from './http-errors.ts';

// undermoon 0.6.2 matches these routes by prefix. This broker does so only for GET; mutations need the exact path.
const MATCHED_BY_PREFIX = [
  BROKER_ROUTES.version.path,
  BROKER_ROUTES.metadata.path,
  BROKER_ROUTES.failures.path,
  BROKER_ROUTES.config.path,
  BROKER_ROUTES.epoch.path,
];

/** Checks whether the path of a URL is `basePath` or below it. */
export function isUnder(url: string, basePath: string): boolean {
  return `${stripQuery(url)}/`.startsWith(`${basePath}/`);
}

/** Returns the URL used for routing, without `basePath` and the trailing segments that undermoon 0.6.2 ignores. */
export function routedUrl({ method, url: full = '' }: IncomingMessage, basePath: string): string {
  const url = isUnder(full, basePath) ? full.slice(basePath.length).replace(/^\/?/, '/') : full;
  if (method !== 'GET') return url;
  const path = stripQuery(url);
  const matched = MATCHED_BY_PREFIX.find((prefix) => path.startsWith(`${prefix}/`));
  return matched === undefined ? url : `${matched}${url.slice(path.length)}`;
}

/** Returns a URL without its query string. */
export function stripQuery(url: string): string {
  return url.split('?', 1)[0] ?? '';
}

/**
 * Responds to an unknown path or method: 405 inside the API, like undermoon 0.6.2, and 404 elsewhere. Clients would
 * take a 404 inside the API to mean that the named resource does not exist.
 */
export function handleUnknownRoute(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const path = stripQuery(request.url).replace(/(.)\/$/, '$1');
  const methods = Object.values(BROKER_ROUTES)
    .filter((route) => toPathPattern(route.path).test(path))
    .map((route) => route.method);
  const isWithinApi = path === API_PREFIX || path.startsWith(`${API_PREFIX}/`);
  if (methods.length === 0 && !isWithinApi) {
    const message = 'route not found';
    return sendError(reply, { ok: false, code: 'ROUTE_NOT_FOUND', message });
  }
  const allowed = [...new Set(methods)].join(', ');
  reply.header('allow', allowed);
  const message = allowed === '' ? 'route not found' : `allowed methods: ${allowed}`;
  return sendError(reply, { ok: false, code: 'METHOD_NOT_ALLOWED', message });
}

function toPathPattern(path: string): RegExp {
  return new RegExp(`^${path.replace(/:[A-Za-z]+/g, '[^/]+')}$`);
}
