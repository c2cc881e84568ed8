import { expect, it } from 'vitest';
import { silentLogger } from './logger.ts';

it('discards messages at every level', () => {
  for (const level of ['debug', 'info', 'warn', 'error'] as const) {
    expect(silentLogger[level]({ port: 1 }, 'listening')).toBeUndefined();
  }
});
