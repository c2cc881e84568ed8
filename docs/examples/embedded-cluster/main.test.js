import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';

test('a write survives the loss of its host', async () => {
  const options = { cwd: import.meta.dirname, timeout: 150_000 };
  const { stdout } = await promisify(execFile)(process.execPath, ['main.js'], options);
  assert.equal(stdout, 'SET: OK\nGET after the failover: hello\n');
});
