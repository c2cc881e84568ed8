import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { rootCertificates } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { parsePem, readCertificates } from './pem.ts';

const [FIRST = '', SECOND = ''] = rootCertificates;
const BOTH = `${FIRST}\n${SECOND}\n`;
const listFingerprints = (text: string): (string | undefined)[] =>
  parsePem(text, 'ca.pem').map(({ certificate }) => certificate?.fingerprint256);

it.each([
  ['indented', BOTH.replaceAll(/^/gm, '    ')],
  ['joined without a line break', FIRST + SECOND],
  ['joined with a byte order mark', `${FIRST}\n\uFEFF${SECOND}`],
  ['on one line', BOTH.replaceAll('\n', ' ')],
  ['between other text', `Bag Attributes\n${FIRST}\n# Issuer: -----\n${SECOND}\nthe end`],
])('reads certificates that are %s', (_, text) => {
  expect(parsePem(text, 'ca.pem').map((block) => block.text)).toEqual(
    parsePem(BOTH, 'ca.pem').map((block) => block.text),
  );
  expect(new Set(listFingerprints(text)).size).toBe(2);
});

it.each([
  [`\n${FIRST.slice(0, 200)}\n${SECOND}`, 'line 2: the CERTIFICATE has no END line'],
  [FIRST.slice(5), 'the CERTIFICATE has no BEGIN line'],
  [FIRST.replace(/\n.*/, ''), 'line 1: the CERTIFICATE is damaged'],
  [FIRST.replaceAll('\n', '\n> '), 'line 1: the CERTIFICATE has characters that are not Base64'],
  [FIRST.replaceAll('CERTIFICATE', 'ENCRYPTED PRIVATE KEY'), 'needs a passphrase'],
])('names what is wrong with a block (%#)', (text, message) => {
  expect(() => parsePem(text, 'ca.pem')).toThrow(message);
});

it('asks for PEM if a certificate is binary', () => {
  const folder = mkdtempSync(`${tmpdir()}/undermoon-pem-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/ca.cer`, new X509Certificate(FIRST).raw);
  expect(() => readCertificates(`${folder}/ca.cer`)).toThrow(/ca\.cer.*converted to PEM/);
});
