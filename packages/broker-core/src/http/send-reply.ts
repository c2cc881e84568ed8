import { encodePayload, type RouteContract } from '@undermoon/broker-api';
import { dryRunResponseSchema } from '@undermoon/broker-api/internal';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { StoreError } from '../core/state/command.ts';
import { JsonDocument } from '../store/document.ts';
import { sendError } from './http-errors.ts';
import type { DryRunReply, Success } from './route-definition.ts';

/** Encodes a handler's result as its route defines, and sends it. */
export async function sendReply(
  reply: FastifyReply,
  route: RouteContract,
  result: Success<unknown> | DryRunReply | StoreError,
): Promise<FastifyReply> {
  if (!result.ok) return sendError(reply, result);
  if ('plan' in result) {
    const { plan } = result;
    return sendJson(
      reply,
      plan === null ? { plan } : encodePayload(dryRunResponseSchema, { plan }),
    );
  }
  const { value, contentType = 'text/plain; charset=utf-8' } = result;
  if (value instanceof JsonDocument) return sendDocument(reply, value);
  if (route.response === undefined) {
    return route.textType === undefined ? reply.send() : reply.type(contentType).send(value);
  }
  const json = encodePayload(route.response, value);
  return route.hasEtag ? sendDocument(reply, new JsonDocument(json)) : sendJson(reply, json);
}

function sendJson(reply: FastifyReply, json: unknown): FastifyReply {
  return reply.type('application/json').send(Buffer.from(JSON.stringify(json)));
}

async function sendDocument(reply: FastifyReply, document: JsonDocument): Promise<FastifyReply> {
  reply.headers({ vary: 'accept-encoding, user-agent', etag: document.tag });
  if (matchesEtag(reply.request, document.tag)) return reply.code(304).send();
  reply.type('application/json');
  if (!acceptsGzip(reply.request)) return reply.send(document.json);
  return reply.header('content-encoding', 'gzip').send(await document.compressed());
}

// Checks `If-None-Match` against the ETag, using weak comparison.
function matchesEtag(request: FastifyRequest, tag: string): boolean {
  const header = request.headers['if-none-match'];
  if (header === undefined) return false;
  return header.split(',').some((item) => {
    const one = item.trim();
    return one === '*' || one.replace(/^W\//, '') === tag.replace(/^W\//, '');
  });
}

// These tools print the body as it is. They send `Accept-Encoding` only with an option that also decompresses.
const TERMINAL_CLIENTS = /^(curl|wget)\//i;

// undermoon 0.6.2 always compresses documents, and its clients may rely on that. HTTP also allows any encoding when
// `Accept-Encoding` is absent.
function acceptsGzip({ headers }: FastifyRequest): boolean {
  const accepted = headers['accept-encoding'];
  if (accepted === undefined) return !TERMINAL_CLIENTS.test(headers['user-agent'] ?? '');
  return accepted
    .toLowerCase()
    .split(',')
    .some((item) => {
      const [coding, ...parameters] = item.split(';').map((part) => part.trim());
      const isAccepted = !parameters.some((parameter) => /^q=0(\.0*)?$/.test(parameter));
      return (coding === 'gzip' || coding === '*') && isAccepted;
    });
}
