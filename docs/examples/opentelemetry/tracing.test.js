import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SpanStatusCode } from '@opentelemetry/api';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { createProxyServer } from '@undermoon/proxy-core';
import { Redis } from 'ioredis';
import { traceCommands } from './tracing.js';

test('creates a span with the server and the error for each command', async (t) => {
  const exporter = new InMemorySpanExporter();
  const provider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  traceCommands(provider.getTracer('test'));
  const upstream = process.env.REDIS_URL ?? 'redis://127.0.0.1:6379';
  const proxy = await createProxyServer({ address: '127.0.0.1:0', upstream }).listen();
  const redis = new Redis(proxy.url);
  t.after(async () => {
    redis.disconnect();
    await proxy.close();
  });

  await redis.set('example:traced', 'text', 'EX', 60);
  await assert.rejects(redis.incr('example:traced'));
  await provider.forceFlush();

  const [set, incr] = exporter.getFinishedSpans().slice(-2);
  assert.equal(set.name, 'SET');
  assert.equal(set.status.code, SpanStatusCode.UNSET);
  assert.match(set.attributes['undermoon.server'], /:\d+$/);
  assert.equal(incr.name, 'INCR');
  assert.equal(incr.status.code, SpanStatusCode.ERROR);
  assert.match(incr.status.message, /not an integer/);
});
