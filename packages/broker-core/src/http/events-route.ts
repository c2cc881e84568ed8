import {
  BROKER_ROUTES,
  parseRequest,
  type TimelinePage,
  type TimelineQuery,
} from '@undermoon/broker-api';
import { ok } from '@undermoon/runtime';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { readTimeline } from '../core/state/timeline.ts';
import { isShared } from '../persistence/meta-storage.ts';
import type { WatchHub } from '../store/watch-hub.ts';
import { getCaller } from './access-hook.ts';
import { canSeeEvent } from './access-policy.ts';
import { sendError } from './http-errors.ts';
import { withoutIdleTimeout } from './request-helpers.ts';
import type { ServerContext } from './route-definition.ts';
import { sendReply } from './send-reply.ts';

/** How often a waiting request checks its client, its token, and a storage that other brokers write to. */
const CHECK_INTERVAL_MS = 1000;

/** Adds `GET /events`, which reads the timeline and supports long polling. */
export function addEventsRoute(app: FastifyInstance, context: ServerContext, hub: WatchHub): void {
  const route = BROKER_ROUTES.events;
  app.get(route.path, { config: { access: route } }, async (request, reply) => {
    const parsed = parseRequest('events', { query: request.query });
    if (!parsed.ok) return sendError(reply, parsed);
    const page = await withoutIdleTimeout(request, () =>
      pollTimeline(context, hub, request, parsed.value.query),
    );
    return sendReply(reply.header('cache-control', 'no-store'), route, ok(page));
  });
}

async function pollTimeline(
  context: ServerContext,
  hub: WatchHub,
  request: FastifyRequest,
  query: TimelineQuery,
): Promise<TimelinePage> {
  const { clock, storage, watchWaitMsMax } = context.options;
  const waitMs = query.cursor === null ? 0 : Math.min(query.waitMs ?? 0, watchWaitMsMax);
  const deadline = clock.monotonicMs() + waitMs;
  for (;;) {
    const caller = getCaller(context, request);
    const { state } = context.runner;
    const page = readTimeline(state, query, {
      nowMs: clock.now(),
      isVisible: (event) => canSeeEvent(caller, state, event),
    });
    const leftMs = deadline - clock.monotonicMs();
    const isOver = leftMs <= 0 || hub.isClosed || request.raw.socket.destroyed;
    if (page.events.length > 0 || page.isReset || isOver) return page;
    await hub.nextEvent(Math.min(leftMs, CHECK_INTERVAL_MS));
    if (isShared(storage) && !hub.isClosed) await storage.refresh(CHECK_INTERVAL_MS);
  }
}
