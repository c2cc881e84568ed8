import { subscribe } from 'node:diagnostics_channel';
import { SpanKind, SpanStatusCode } from '@opentelemetry/api';

/** Creates a span for each command of every proxy in this thread. Arguments are left out, because they hold user data. */
export function traceCommands(tracer) {
  // Both channels get the same object for a command.
  const spans = new WeakMap();

  subscribe('undermoon:command:start', (trace) => {
    const name = trace.command.name.replace('|', ' ').toUpperCase();
    const attributes = {
      'db.system.name': 'redis',
      'db.operation.name': name,
      'db.namespace': String(trace.client.database),
    };
    spans.set(trace, tracer.startSpan(name, { kind: SpanKind.SERVER, attributes }));
  });

  subscribe('undermoon:command:end', (trace) => {
    const span = spans.get(trace);
    if (span === undefined) return;
    if (trace.server !== undefined) span.setAttribute('undermoon.server', trace.server);
    if (trace.error !== undefined)
      span.setStatus({ code: SpanStatusCode.ERROR, message: trace.error });
    span.end();
  });
}
