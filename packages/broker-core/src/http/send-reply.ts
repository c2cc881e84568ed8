import type { FastifyReply, FastifyRequest } from 'fastify';
import { sendError } from './http-errors.ts';
import type { RouteReply } from './route-definition.ts';

/** Sends a route handler's result as the HTTP response. */
export async function sendReply(
  request: FastifyRequest,
  reply: FastifyReply,
  result: RouteReply,
): Promise<FastifyReply> {
  if (!result.ok) return sendError(reply, result);
  switch (result.kind) {
    case 'empty':
      return reply.send();
    case 'text':
      return reply.type(result.type ?? 'text/plain; charset=utf-8').send(result.text);
    case 'json':
      return reply.type('application/json').send(Buffer.from(JSON.stringify(result.value)));
    case 'document': {
      const { tag } = result.document;
      reply.headers({ vary: 'accept-encoding, user-agent', etag: tag });
      if (matchesEtag(request, tag)) return reply.code(304).send();
      reply.type('application/json');
      if (!acceptsGzip(request)) return reply.send(result.document.json);
      return reply.header('content-encoding', 'gzip').send(await result.document.compressed());
    }
  }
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
