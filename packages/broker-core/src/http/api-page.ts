// Swagger UI. Its files are read on demand, so the broker also starts from a bundle that lacks them.
import { readFile } from 'node:fs/promises';
import Module from 'node:module';
import { join } from 'node:path';
import { API_PREFIX } from '@undermoon/broker-api/internal';
import type { FastifyInstance } from 'fastify';
import { getErrorCode } from '@undermoon/runtime';
import { BrokerError } from '../errors.ts';
import { stripQuery } from './api-paths.ts';

// All assets come from this server, so the page works offline and makes no third-party requests.
const CONTENT_POLICY = [
  "default-src 'self'",
  "img-src 'self' data:",
  "style-src 'self' 'unsafe-inline'",
  "frame-ancestors 'none'",
].join('; ');

const PAGE_PATH = `${API_PREFIX}/docs`;
const JAVASCRIPT = 'text/javascript; charset=utf-8';
const ASSET_TYPES = {
  'swagger-ui-bundle.js': JAVASCRIPT,
  'swagger-ui.css': 'text/css; charset=utf-8',
  'favicon-32x32.png': 'image/png',
};

// Only the browser knows the broker's public URL, because a reverse proxy may have changed the path.
const START_SCRIPT = `const api = new URL('../', document.currentScript.src);
fetch(new URL('openapi.json', api))
  .then((response) => response.json())
  .then((spec) => {
    const servers = [{ url: new URL('../../', api).href.slice(0, -1) }];
    const options = { dom_id: '#page', deepLinking: true, displayRequestDuration: true };
    SwaggerUIBundle({ ...options, validatorUrl: null, spec: { ...spec, servers } });
  });
`;

/** Serves the interactive API documentation at `GET /api/v3/docs`. All its links are relative. */
export function addApiPage(app: FastifyInstance): void {
  const options = { config: { access: { role: 'public' } } } as const;
  app.get(PAGE_PATH, options, async (request, reply) => {
    // Report missing files here, where the user sees the error.
    await readAsset('favicon-32x32.png');
    reply.type('text/html; charset=utf-8').header('content-security-policy', CONTENT_POLICY);
    return renderPage(stripQuery(request.url).endsWith('/') ? '.' : 'docs');
  });
  app.get(`${PAGE_PATH}/start.js`, options, (_request, reply) =>
    reply.type(JAVASCRIPT).send(START_SCRIPT),
  );
  for (const [name, type] of Object.entries(ASSET_TYPES)) {
    app.get(`${PAGE_PATH}/${name}`, options, async (_request, reply) => {
      const content = await readAsset(name);
      return reply.type(type).header('cache-control', 'max-age=3600').send(content);
    });
  }
}

function renderPage(directory: string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>undermoon broker</title>
<link rel="icon" href="${directory}/favicon-32x32.png">
<link rel="stylesheet" href="${directory}/swagger-ui.css">
<div id="page"></div>
<script src="${directory}/swagger-ui-bundle.js"></script>
<script src="${directory}/start.js"></script>
</html>
`;
}

/** Concurrent requests share one read. */
const assets = new Map<string, Promise<Buffer>>();

async function readAsset(name: string): Promise<Buffer> {
  try {
    const content = assets.get(name) ?? readFile(findAsset(name));
    assets.set(name, content);
    return await content;
  } catch (cause) {
    assets.delete(name);
    if (getErrorCode(cause) !== 'MODULE_NOT_FOUND') throw cause;
    const message = `Swagger UI is not installed; install @fastify/swagger-ui next to the application's bundle, or read ${API_PREFIX}/openapi.json`;
    throw new BrokerError('ROUTE_NOT_FOUND', message, { cause });
  }
}

/** The build copies the files next to this module. The sources and an application's bundle have no such copy. */
function findAsset(name: string): string {
  // `import.meta` is empty in a CommonJS bundle.
  const resolver = Module.createRequire(import.meta.url ?? __filename);
  try {
    return resolver.resolve(`./swagger-ui/${name}`);
  } catch {
    return join(resolver.resolve('@fastify/swagger-ui/package.json'), '../static', name);
  }
}
