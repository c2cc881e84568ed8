import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { expect, it, onTestFinished, vi } from 'vitest';

import { generateCredentials } from './credentials.ts';

it('keeps the passwords, and renews the certificate only when it is about to expire', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-credentials-'));
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(directory, { recursive: true });
  });
  const onWarning = vi.fn<(text: string) => void>();
  const generateAt = async (date: string): Promise<string[]> => {
    vi.setSystemTime(date);
    const options = { host: '127.0.0.1', hasTls: true, onWarning };
    const { password, tls } = await generateCredentials(directory, options);
    return [password, tls!.caFile, tls!.certFile].map((file) => readFileSync(file, 'utf8'));
  };
  const first = await generateAt('2030-01-01');
  expect(await generateAt('2030-11-01')).toEqual(first);
  expect(onWarning).not.toHaveBeenCalled();

  const [password, ca, cert] = await generateAt('2032-06-01');
  expect(password).toBe(first[0]);
  expect(new X509Certificate(cert!).validTo).toContain('2033');
  expect(new X509Certificate(cert!).verify(new X509Certificate(ca!).publicKey)).toBe(true);
  expect(onWarning).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('ca.crt'));
});
