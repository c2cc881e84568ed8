// `undermoon import --undo-cut-over`, and the sentence with which a cut-over names it.
import type { FencedServer, UndoCutOverOptions } from '@undermoon/backup';
import { quoteForShell } from '@undermoon/runtime';
import { EXIT_CODES } from '@undermoon/settings/cli';

import { usage, type Invocation } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { formatAmount } from '../output/units.ts';
import { LOGIN_FLAGS, readAccessOptions, readSecret } from './cluster-login.ts';
import { startsWithLocation } from './only-cluster.ts';

/** Reads the logins of an import's source from the environment. */
export function readSourceLogins(
  invocation: Invocation,
): Pick<UndoCutOverOptions, 'sentinelPassword' | 'sourcePassword' | 'sourceToken'> {
  return {
    sentinelPassword: readSecret(invocation, 'sentinel-password') ?? undefined,
    sourcePassword: readSecret(invocation, 'source-password') ?? undefined,
    sourceToken: readSecret(invocation, 'source-token') ?? undefined,
  };
}

/** It does not connect to the cluster, whose failure may be the reason for the undo. */
export async function runUndoCutOver(invocation: Invocation): Promise<number> {
  const flag = ['cut-over', 'verify'].find((name) => invocation.has(name));
  if (flag !== undefined) throw usage(`--undo-cut-over imports nothing, so leave out --${flag}`);
  const source = listSources(invocation);
  const { tls, backendTls } = readAccessOptions(invocation);
  const { undoCutOver } = await import('@undermoon/backup');
  const report = await undoCutOver({ source, tls, backendTls, ...readSourceLogins(invocation) });
  const { servers, unreachable } = report;
  if (invocation.has('json')) printJson({ event: 'undone', ...report });
  else if (servers.length === 0) printText('no cut-over is in effect on the source');
  else
    printText(`the source accepts writes again: reset ${formatAmount(servers.length, 'server')}`);
  for (const replica of unreachable)
    process.stderr.write(`undermoon: ${replica} may reject writes once it is promoted\n`);
  return unreachable.length > 0 ? EXIT_CODES.partial : EXIT_CODES.ok;
}

/** Says how to undo the cut-over of this invocation, without revealing a password. */
export function formatUndo(invocation: Invocation, fenced: readonly FencedServer[]): string {
  const sources = listSources(invocation).map((text) => text.trim());
  const [command, ...others] = fenced.flatMap(({ undoCommands }) => undoCommands);
  // A proxy rejects CONFIG SET, and a Sentinel is not the server.
  const isServer = others.length === 0 && /^rediss?:/i.test(sources[0] ?? '');
  const restart = fenced.every((one) => one.survivesRestart) ? '' : 'until it restarts, or ';
  if (isServer && command !== undefined)
    return `The source rejects writes ${restart}until you run "${command}"`;
  const urls = sources.map(removePassword);
  const hasBrokerTls = sources.some((url) => /^https:/i.test(url));
  const flags = LOGIN_FLAGS.filter(
    ({ name }) => hasBrokerTls && name.includes('tls') && invocation.has(name),
  ).flatMap(({ name, value }) => [`--${name}`, ...(value ? [invocation.text(name) ?? ''] : [])]);
  const args = [...urls, '--undo-cut-over', ...flags].map(quoteForShell).join(' ');
  const hasPassword = urls.some((url, index) => url !== sources[index]);
  const login = hasPassword ? 'set UNDERMOON_SOURCE_PASSWORD and ' : '';
  return `The source rejects writes ${restart}until you ${login}run "undermoon import ${args}"`;
}

function listSources({ args }: Invocation): readonly string[] {
  return startsWithLocation(args) ? args : args.slice(1);
}

function removePassword(source: string): string {
  const url = new URL(source);
  if (url.password === '' && !url.searchParams.has('password')) return source;
  url.password = '';
  url.searchParams.delete('password');
  return url.href;
}
