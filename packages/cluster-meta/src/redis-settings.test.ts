import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { applyConfigField, clusterConfigFields } from './cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig } from './cluster-config.ts';
import { CLUSTER_CONFIG_CODEC } from './json/cluster-config.ts';
import { readJson } from './json/form.ts';
import { formatRedisSettingProblems } from './redis-settings.ts';

function applyAll(fields: readonly (readonly [string, string])[]): ClusterConfig {
  return fields.reduce((config, [name, value]) => {
    const changed = applyConfigField(config, name, value);
    assert(changed.ok);
    return changed.value;
  }, DEFAULT_CLUSTER_CONFIG);
}

it('stores settings under their canonical names, in both encodings', () => {
  const config = applyAll([
    ['redis.save', ''],
    ['redis.LUA-time-limit', '7'],
  ]);
  expect(config.redis).toEqual({ 'busy-reply-threshold': '7', save: '' });
  expect(applyAll(clusterConfigFields(config))).toEqual(config);
  expect(readJson(CLUSTER_CONFIG_CODEC, CLUSTER_CONFIG_CODEC.write(config))).toEqual({
    ok: true,
    value: config,
  });
  expect(
    applyAll([...clusterConfigFields(config), ['redis_unset', 'save lua-time-limit']]),
  ).toStrictEqual(DEFAULT_CLUSTER_CONFIG);
});

it('drops and rejects the settings that are locked, under any of their names', () => {
  const config = applyAll([
    ['redis.hz', '20'],
    ['redis.busy-reply-threshold', '7'],
    ['redis_locked', 'LUA-time-limit appendonly'],
  ]);
  expect(config.redis).toEqual({ hz: '20' });
  expect(config.redisLocked).toBe('appendonly busy-reply-threshold');
  expect(applyConfigField(config, 'redis.lua-time-limit', '1')).toMatchObject({ code: 'LOCKED' });
  expect(applyAll(clusterConfigFields(config))).toEqual(config);
  expect(readJson(CLUSTER_CONFIG_CODEC, CLUSTER_CONFIG_CODEC.write(config))).toEqual({
    ok: true,
    value: config,
  });
  expect(
    applyAll([...clusterConfigFields(config), ['redis_locked', '']]).redisLocked,
  ).toBeUndefined();
});

it('stores the value of a lock, which only another lock can change', () => {
  const config = applyAll([
    ['redis_locked', 'maxmemory=1gb hz=20'],
    ['redis_locked', 'MAXMEMORY=2gb hz'],
  ]);
  expect(config.redis).toEqual({ maxmemory: '2gb' });
  expect(applyConfigField(config, 'redis.maxmemory', '1gb')).toMatchObject({ code: 'LOCKED' });
  expect(applyConfigField(config, 'redis_unset', 'maxmemory')).toMatchObject({ code: 'LOCKED' });
  expect(applyAll([['redis_locked', 'dir=tmp']]).redis).toBeUndefined();
  expect(applyAll(clusterConfigFields(config))).toEqual(config);
  expect(CLUSTER_CONFIG_CODEC.read(CLUSTER_CONFIG_CODEC.write(config))).toEqual(config);
});

it.each([
  ...['dir', 'requirepass', 'replicaof', 'appendonly', 'min-replicas-to-write', '__proto__'].map(
    (name) => [name, '1'],
  ),
  ['hz', '1\r\n'],
  ['hz', '1'.repeat(257)],
])('rejects setting %#, %s', (name, value) => {
  expect(applyConfigField(DEFAULT_CLUSTER_CONFIG, `redis.${name}`, value).ok).toBe(false);
  // Stored metadata may have the names of a newer release, but they never reach a server.
  expect(readJson(CLUSTER_CONFIG_CODEC, { redis: { [name]: value } })).not.toHaveProperty(
    'value.redis',
  );
});

it('reports problems in INFO fields, whatever the error contains', () => {
  const problems = [
    { server: '[::1]:1', name: 'hz', kind: 'rejected', value: '', detail: 'a, b=c & d\r\n' },
  ] as const;
  expect(formatRedisSettingProblems(problems)).toEqual([
    [
      'redis_setting_problem0',
      'server=%5B%3A%3A1%5D%3A1,name=hz,kind=rejected,value=,detail=a%2C+b%3Dc+%26+d%0D%0A',
    ],
  ]);
});
