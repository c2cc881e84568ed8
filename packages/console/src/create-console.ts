import type { BrokerConsole, ConsoleRoute } from '@undermoon/broker-api';
import { API_PREFIX } from '@undermoon/broker-api/internal';
import { findUnknownOption } from '@undermoon/runtime';

import { API_ROUTES, handleApiRequest, startServices, type Services } from './api-routes.ts';
import { ConsoleError } from './errors.ts';
import {
  createStaticRoutes,
  findWebDirectory,
  hasPage,
  MISSING_FILES_MESSAGE,
} from './static-routes.ts';

/** Options of `createConsole`. */
export interface ConsoleOptions {
  /** The path of the page below the broker's `basePath`, such as `/console`. Use the same on all brokers. Default: `/`. */
  readonly path?: string | undefined;
  /** The directory with the files of the page. Default: `dist/undermoon-console` of this package, which a bundle must copy. */
  readonly webDirectory?: string | undefined;
}

/**
 * Creates the web console for the `console` option of one broker, which starts and stops it. It uses the broker's
 * tokens, and reaches the proxies with the broker's `controlPassword` and `tls`. It includes the broker's monitor.
 * @throws Error with the code INVALID_OPTION, naming the invalid option
 */
export function createConsole(options: ConsoleOptions = {}): BrokerConsole {
  const unknown = findUnknownOption(options, ['path', 'webDirectory']);
  if (unknown !== null) throw new ConsoleError('INVALID_OPTION', unknown);
  const prefix = toPrefix(options.path ?? '/');
  const webDirectory = options.webDirectory ?? findWebDirectory('undermoon-console');
  const controller = new AbortController();
  let services: Services | null = null;
  const apiRoutes = Object.entries(API_ROUTES).map(([name, route]): ConsoleRoute => {
    const [method, path] = name.split(' ');
    return {
      ...route,
      method: method === 'POST' ? 'POST' : 'GET',
      path: `${prefix}/${path}`,
      handle: (request) => handleApiRequest(route, services, request),
    };
  });
  return {
    routes: [...createStaticRoutes(prefix, webDirectory), ...apiRoutes],
    listProblems: async (clusters) =>
      (await services?.collector.poller.listProblems(clusters)) ?? null,
    start: (host) => {
      if (services !== null || controller.signal.aborted) {
        throw new ConsoleError(
          'INVALID_OPTION',
          'console: already used; create one for each broker',
        );
      }
      if (!hasPage(webDirectory)) host.logger.warn({ webDirectory }, MISSING_FILES_MESSAGE);
      services = startServices(host, controller.signal);
    },
    getRedundancy: () => services?.collector.poller.getRedundancy() ?? [],
    getAvailability: () => services?.collector.poller.getAvailability() ?? [],
    stop: () => {
      controller.abort();
      services = null;
    },
  };
}

function toPrefix(path: string): string {
  const prefix = path.replace(/\/$/, '');
  const isValid =
    /^(\/[\w~-][\w.~-]*)*$/.test(prefix) && !`${prefix}/`.startsWith(`${API_PREFIX}/`);
  if (isValid) return prefix;
  const message = `path: expected a path such as "/console" outside ${API_PREFIX}, got ${JSON.stringify(path)}`;
  throw new ConsoleError('INVALID_OPTION', message);
}
