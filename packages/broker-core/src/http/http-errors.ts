import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { BROKER_STATUS, type BrokerErrorCode } from '@undermoon/broker-api';
import { isBrokerErrorCode } from '@undermoon/broker-api/internal';
import type { FastifyReply } from 'fastify';
import { getErrorCode, isInstance } from '@undermoon/runtime';
import type { StoreError } from '../core/state/command.ts';
import { BrokerError } from '../errors.ts';

/** Sends an error response with the HTTP status that belongs to its code. */
export function sendError(reply: FastifyReply, error: StoreError): FastifyReply {
  const { code, message, field, key, value, reason, command, differences } = error;
  const body = {
    error: code,
    ...(key === undefined ? {} : { key, value }),
    message,
    field,
    reason,
    command,
    differences,
  };
  return reply
    .code(BROKER_STATUS[code])
    .header('content-type', 'application/json')
    .send(Buffer.from(JSON.stringify(body)));
}

/** Converts a thrown error to an API error. Unexpected errors become INTERNAL and reveal no details. */
export function toApiError(error: unknown): StoreError {
  if (error instanceof BrokerError && isBrokerErrorCode(error.code)) {
    return apiError(error.code, error.message, error.field ?? undefined);
  }
  const code = FASTIFY_ERROR_CODES[getErrorCode(error)];
  if (code !== undefined) return apiError(code, isInstance(error, Error) ? error.message : code);
  return apiError('INTERNAL', 'internal error; see the broker log for details');
}

/** Handles the server's `clientError` event: malformed HTTP and request timeouts. */
export function handleClientError(error: { readonly code?: string }, socket: Socket): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  const [code, message] = CLIENT_ERRORS[error.code ?? ''] ?? NOT_HTTP;
  endWithError(socket, code, message);
}

/** Writes an error response to a connection that has no parsed request, and ends it. */
export function endWithError(socket: Socket, code: BrokerErrorCode, message: string): void {
  const status = BROKER_STATUS[code];
  const body = JSON.stringify({ error: code, message });
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`);
}

const FASTIFY_ERROR_CODES: Readonly<Record<string, BrokerErrorCode>> = {
  FST_ERR_CTP_BODY_TOO_LARGE: 'BODY_TOO_LARGE',
  FST_ERR_CTP_INVALID_MEDIA_TYPE: 'UNSUPPORTED_MEDIA_TYPE',
  FST_ERR_CTP_INVALID_CONTENT_LENGTH: 'INVALID_REQUEST',
  FST_ERR_BAD_URL: 'INVALID_REQUEST',
  FST_ERR_MAX_PARAM_LENGTH: 'INVALID_REQUEST',
};

const NOT_HTTP = ['INVALID_REQUEST', 'not an HTTP request'] as const;
const CLIENT_ERRORS: Readonly<Record<string, [BrokerErrorCode, message: string]>> = {
  ERR_HTTP_REQUEST_TIMEOUT: ['REQUEST_TIMEOUT', 'timed out waiting for the request'],
  HPE_HEADER_OVERFLOW: ['HEADERS_TOO_LARGE', 'the request headers are too large'],
};

function apiError(code: BrokerErrorCode, message: string, field?: string): StoreError {
  return { ok: false, code, message, ...(field === undefined ? {} : { field }) };
}
