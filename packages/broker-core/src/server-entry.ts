// The parts that need Fastify, undici or prom-client. A broker loads them all when it starts, so that no request waits
// for them, and an upgrade can replace the files while it runs.
export { Forwarding } from './http/forward-to-leader.ts';
export { createHttpServer } from './http/http-server.ts';
export { createInProcessClient, MONITOR } from './http/in-process-client.ts';
export { Replicator } from './jobs/standby-push.ts';
export { BrokerMetrics } from './metrics/metrics.ts';
export { LinkSurvey } from './surveys/link-survey.ts';
