import { expect, it } from 'vitest';
import { parseCapabilities } from './source-capabilities.ts';

const ALL = ['string', 'hash', 'list', 'set', 'stream', 'zset'];

it.each([
  ['redis_version:7.0.15 gcc_version:12.2.0', 'Redis 7.0', false, ALL],
  ['redis_version:7.4.0', 'Redis 7.4', true, ALL],
  ['redis_version:8.8.3', 'Redis 8.8', true, ALL],
  ['redis_version:8.10.0', 'Redis 8.10', true, ['string']],
  ['redis_version:9.0.0', 'Redis 9.0', true, ['string']],
  ['redis_version:7.2.4 valkey_version:8.1.0', 'Valkey 8.1', false, ALL],
  ['redis_version:7.2.4 valkey_version:9.1.0', 'Valkey 9.1', true, ALL],
  ['redis_version:7.2.4 valkey_version:9.2.0', 'Valkey 9.2', true, ['string']],
  ['redis_version:7.4.0 dragonfly_version:df-v1.30.0', 'dragonfly 1.30', false, ['string']],
  ['', 'unknown server 0.0', false, ['string']],
])('derives the capabilities of a server with "%s"', (fields, release, hasFieldExpiry, types) => {
  expect(parseCapabilities(fields.replaceAll(' ', '\r\n'))).toMatchObject({
    release,
    hasFieldExpiry,
    divisibleTypes: new Set(types),
  });
});
