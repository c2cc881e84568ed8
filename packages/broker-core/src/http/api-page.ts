import fastifySwagger from '@fastify/swagger';
import fastifySwaggerUi from '@fastify/swagger-ui';
import { API_PREFIX, type openApiDocument } from '@undermoon/broker-api';
import type { FastifyInstance } from 'fastify';

export type ApiDocument = ReturnType<typeof openApiDocument>;

// All assets come from this server, so the page works offline and makes no third-party requests.
const CONTENT_POLICY = [
  "default-src 'self'",
  "img-src 'self' data:",
  "style-src 'self' 'unsafe-inline'",
  "frame-ancestors 'none'",
].join('; ');

const PAGE_PATH = `${API_PREFIX}/docs`;

/** Checks whether a route pattern is that of the page or one of its assets. */
export function isApiPageRoute(pattern: string): boolean {
  return `${pattern}/`.startsWith(`${PAGE_PATH}/`);
}

/** Serves the interactive API documentation (Swagger UI) at `GET /api/v3/docs`. */
export function addApiPage(app: FastifyInstance, document: ApiDocument): void {
  app.register(fastifySwagger, {
    mode: 'static',
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- a test validates the document against the OpenAPI schema
    specification: { document: document as never },
  });
  app.register(fastifySwaggerUi, {
    routePrefix: PAGE_PATH,
    staticCSP: CONTENT_POLICY,
    uiConfig: { validatorUrl: 'none', displayRequestDuration: true },
    theme: { title: 'undermoon broker' },
  });
}
