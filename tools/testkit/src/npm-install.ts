import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Runs `npm install` in a directory and returns its warnings. Without `specs`, it installs the manifest's dependencies. */
export async function installWithNpm(cwd: string, specs: readonly string[] = []): Promise<string> {
  const flags = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=warn'];
  const { stderr } = await promisify(execFile)('npm', ['install', ...flags, ...specs], { cwd });
  return stderr;
}
