import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { inspect } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../logger.ts';
import { loadControlPassword, Secret } from './secret.ts';

it('matches only the whole value, and does not print it', () => {
  const secret = new Secret('abab');
  const guesses = ['abab', 'ab', 'ababab', 'abaB', ''];
  expect(guesses.filter((guess) => secret.matches(guess))).toEqual(['abab']);
  expect(inspect(secret) + JSON.stringify(secret)).not.toContain('abab');
});

it('follows its file, and keeps the last value while the file is empty', () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-secret-'));
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(directory, { recursive: true });
  });
  const file = path.join(directory, 'password');
  const write = (text: string): void => {
    writeFileSync(file, text);
    vi.advanceTimersByTime(1000);
  };
  write('old\n');
  const error = vi.fn<() => void>();
  const secret = new Secret({ file }, { ...silentLogger, error });
  write('new\r\n\nold');
  expect([secret.current, secret.matches('old'), secret.matches('')]).toEqual(['new', true, false]);
  write('\n');
  expect(secret.all).toEqual(['new', 'old']);
  expect(error).toHaveBeenCalledOnce();
  expect(() => new Secret({ file })).toThrow('is empty');
});

it('rejects a control password of fewer than 12 characters', () => {
  expect(() => loadControlPassword('x'.repeat(11), silentLogger)).toThrow(/at least 12 characters/);
  expect(loadControlPassword('x'.repeat(12), silentLogger).current).toHaveLength(12);
});
