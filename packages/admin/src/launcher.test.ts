import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';

import { askLauncher, getLauncherSocket } from './launcher.ts';

it('trusts only a socket of the same user', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-launcher-'));
  const server = createServer((socket) => {
    socket.once('data', () => socket.end('{"isDone":true,"message":"started"}'));
  });
  onTestFinished(() => {
    vi.restoreAllMocks();
    server.close();
    rmSync(directory, { recursive: true });
  });
  await once(server.listen(getLauncherSocket(directory)), 'listening');
  expect(await askLauncher(directory, 'add')).toBe('started');

  vi.spyOn(process, 'getuid').mockReturnValue(process.getuid!() + 1);
  await expect(askLauncher(directory, 'add')).rejects.toThrow('up.sock belongs to another user');
});
