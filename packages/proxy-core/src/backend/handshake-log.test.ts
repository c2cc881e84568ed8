import { silentLogger } from '@undermoon/runtime';
import { expect, it } from 'vitest';
import { HandshakeRunner, UNEXPECTED_RUN, type HandshakeOptions } from './backend-handshake.ts';

it('warns once of another process than the trusted one, but not before one is trusted', () => {
  const reasons: unknown[] = [];
  let trustedRunId: string | null = null;
  const runner = new HandshakeRunner({
    protocol: 2,
    kind: {},
    logins: () => [],
    request: null,
    getExpectedRunId: () => trustedRunId,
    logger: { ...silentLogger, warn: ({ reason }: { reason: string }) => reasons.push(reason) },
  } as unknown as HandshakeOptions);
  const connect = (): boolean => {
    runner.begin();
    return runner.accept(Buffer.from('+OK\r\n$10\r\nrun_id:new\r\n'), { write: () => true });
  };

  expect(connect()).toBe(false);
  expect(reasons).toEqual([]);
  trustedRunId = 'old';
  expect([connect(), connect()]).toEqual([false, false]);
  expect(reasons).toEqual([UNEXPECTED_RUN]);
});
