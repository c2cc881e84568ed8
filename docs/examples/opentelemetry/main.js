import {
  BasicTracerProvider,
  ConsoleSpanExporter,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { createProxyServer } from '@undermoon/proxy-core';
import { traceCommands } from './tracing.js';

const provider = new BasicTracerProvider({
  spanProcessors: [new SimpleSpanProcessor(new ConsoleSpanExporter())],
});
traceCommands(provider.getTracer('undermoon'));

const proxy = await createProxyServer({
  address: '127.0.0.1:6380',
  upstream: process.env.REDIS_URL ?? 'redis://127.0.0.1:6379',
}).listen();
console.log(`Try: redis-cli -u ${proxy.url} GET hello`);
