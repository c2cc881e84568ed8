import { existsSync, readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { constants } from 'node:zlib';

import type { ConsoleRequest, ConsoleResponse, ConsoleRoute } from '@undermoon/broker-api';

import { Document } from './document.ts';

const CONTENT_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ');

const HEADERS = {
  // The file names are the same in every version, so browsers must revalidate them.
  'cache-control': 'no-cache',
  'content-security-policy': CONTENT_POLICY,
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
};

const PAGE = 'index.html';
export const MISSING_FILES_MESSAGE =
  'The files of the web console are missing. In a checkout, run "pnpm build". In a bundle, mark @undermoon/console as external, or copy its dist/undermoon-console and set webDirectory.';
const MISSING_FILES: ConsoleResponse = {
  status: 404,
  headers: { ...HEADERS, 'content-type': 'text/plain; charset=utf-8' },
  body: Buffer.from(`${MISSING_FILES_MESSAGE}\n`),
};

type FileRequest = Pick<ConsoleRequest, 'originalUrl' | 'headers'>;

interface StaticRoute extends ConsoleRoute {
  readonly handle: (request: FileRequest) => Promise<ConsoleResponse>;
}

/**
 * Finds a built page, from `src` or `dist` of this package or from `dist` of a command. Empty if unknown. In an
 * application's bundle, this looks in that application's `dist`, so the names must not be those of its own folders.
 */
export function findWebDirectory(name: 'undermoon-console' | 'undermoon-upstream'): string {
  // `import.meta` is empty in a CommonJS bundle.
  return import.meta.url ? path.join(fileURLToPath(import.meta.url), '../../dist', name) : '';
}

export function hasPage(directory: string): boolean {
  return directory !== '' && existsSync(path.join(directory, PAGE));
}

/** Creates one route per file of the page, so that no part of a URL ever becomes part of a file path. */
export function createStaticRoutes(prefix: string, directory: string): StaticRoute[] {
  const names = existsSync(directory) ? readdirSync(directory) : [];
  const assets = names.filter((name) => /^[\w-]+\.\w+$/.test(name) && name !== PAGE);
  const servePage = hasPage(directory)
    ? createFileHandler(path.join(directory, PAGE))
    : async () => MISSING_FILES;
  return [
    {
      method: 'GET',
      path: prefix || '/',
      role: 'public',
      handle: async (request) => redirectToDirectory(request) ?? servePage(request),
    },
    ...assets
      .filter((name) => path.extname(name) in CONTENT_TYPES)
      .map((name): StaticRoute => {
        const handle = createFileHandler(path.join(directory, name));
        return { method: 'GET', path: `${prefix}/${name}`, role: 'public', handle };
      }),
  ];
}

function createFileHandler(file: string): StaticRoute['handle'] {
  const type = CONTENT_TYPES[path.extname(file)] ?? '';
  let document: Document | null = null;
  return async (request) => {
    document ??= new Document(await readFile(file), type, constants.Z_BEST_COMPRESSION);
    return document.respond(request, HEADERS);
  };
}

// The page's URLs are relative. So is the redirect, because a reverse proxy may have changed the path.
function redirectToDirectory({ originalUrl }: FileRequest): ConsoleResponse | null {
  const [urlPath = ''] = originalUrl.split('?', 1);
  if (urlPath.endsWith('/')) return null;
  return { status: 302, headers: { ...HEADERS, location: `./${path.posix.basename(urlPath)}/` } };
}
