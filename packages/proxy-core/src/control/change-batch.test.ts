import { ok } from '@undermoon/runtime';
import { expect, test } from 'vitest';
import { planBatch } from './change-batch.ts';

test('keeps every class of concurrent changes of the output buffer limit', () => {
  const name = 'client-output-buffer-limit';
  const values = ['normal 1 0 0', 'pubsub 2 0 0', 'normal 3 0 0'];
  const changes = values.map((value) => ({ edit: ok, redis: { [name]: value } }));
  expect(planBatch([], changes).redis).toEqual({ [name]: 'normal 3 0 0 pubsub 2 0 0' });
});
