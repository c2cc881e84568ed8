import { type ChildProcess, spawn } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { findEtcd, startEtcd } from './etcd-server.ts';
import { onProcessExit } from './exit-cleanup.ts';
import { findProgram, isExecutable } from './find-program.ts';
import { freePorts } from './free-port.ts';

const READY_MS_MAX = 60_000;
const READY_POLL_MS = 100;
const LOG_CHARS = 2000;

/**
 * Finds the directory of the Kubernetes binaries, from KUBEBUILDER_ASSETS or from `kube-apiserver` in PATH.
 * @returns The directory, or `null` if Kubernetes or etcd is not installed.
 */
export function findKubernetes(): string | null {
  if (findEtcd() === null) return null;
  const named = process.env['KUBEBUILDER_ASSETS'] ?? '';
  if (named !== '') return isExecutable(path.join(named, 'kube-apiserver')) ? named : null;
  const program = findProgram('kube-apiserver');
  return program === null ? null : path.dirname(program);
}

export interface ControlPlaneOptions {
  /** Also starts kube-scheduler, which is only useful with nodes. Default false. */
  readonly hasScheduler?: boolean;
}

/** A real Kubernetes control plane without nodes. Objects are stored and reconciled, but no pod runs. */
export interface ControlPlane {
  /** `https://127.0.0.1:port`. */
  readonly server: string;
  /** Bearer token of a cluster administrator. */
  readonly token: string;
  /** CA certificate of the API server, in PEM format. */
  readonly ca: string;
  /** Path of a kubeconfig file for `kubectl` and `helm`. */
  readonly kubeconfig: string;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts etcd, an API server and a controller manager, and waits until pods can be created. Throws if the binaries
 * are not installed.
 */
export async function startControlPlane({
  hasScheduler = false,
}: ControlPlaneOptions = {}): Promise<ControlPlane> {
  const programs = findKubernetes();
  if (programs === null) {
    throw new Error('Kubernetes not found: set KUBEBUILDER_ASSETS to its bin directory');
  }
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-kubernetes-'));
  const etcd = await startEtcd();
  const processes: ControlProcess[] = [];
  const start = (name: string, flags: Readonly<Record<string, string>>): ControlProcess => {
    const started = new ControlProcess(path.join(programs, name), folder, flags);
    processes.push(started);
    return started;
  };
  const dispose = async (): Promise<void> => {
    await Promise.all(processes.map((process) => process.kill()));
    await etcd[Symbol.asyncDispose]();
    await rm(folder, { recursive: true, force: true });
  };
  try {
    const access = await startServer(start, folder, etcd.endpoints.join(','));
    const [port = 0] = await freePorts(1);
    if (hasScheduler) start('kube-scheduler', buildComponentFlags(access.kubeconfig, folder, port));
    return { ...access, [Symbol.asyncDispose]: dispose };
  } catch (error) {
    await dispose();
    throw error;
  }
}

type Start = (name: string, flags: Readonly<Record<string, string>>) => ControlProcess;

async function startServer(
  start: Start,
  folder: string,
  etcd: string,
): Promise<Omit<ControlPlane, typeof Symbol.asyncDispose>> {
  const [port = 0, managerPort = 0] = await freePorts(2);
  const token = randomBytes(16).toString('hex');
  const keyFile = path.join(folder, 'accounts.key');
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  await writeFile(keyFile, privateKey.export({ type: 'pkcs1', format: 'pem' }));
  const tokenFile = path.join(folder, 'tokens.csv');
  await writeFile(tokenFile, `${token},admin,admin,system:masters\n`);
  const server = `https://127.0.0.1:${port}`;
  const apiserver = start('kube-apiserver', {
    'etcd-servers': etcd,
    'bind-address': '127.0.0.1',
    'secure-port': String(port),
    // Pods use this address. The API server rejects a loopback address here.
    'advertise-address': '10.245.0.1',
    'cert-dir': folder,
    'token-auth-file': tokenFile,
    'authorization-mode': 'Node,RBAC',
    'service-cluster-ip-range': '10.96.0.0/16',
    'service-account-issuer': 'https://kubernetes.default.svc',
    'service-account-signing-key-file': keyFile,
    'service-account-key-file': keyFile,
    'kubelet-preferred-address-types': 'InternalIP',
  });
  await apiserver.untilOk(`${server}/readyz`, token);

  // The CA certificate is the second one in the file.
  const certificates = await readFile(path.join(folder, 'apiserver.crt'), 'utf8');
  const ca = certificates.slice(certificates.indexOf('-----BEGIN', 1));
  const kubeconfig = path.join(folder, 'kubeconfig');
  await writeFile(kubeconfig, buildKubeconfig(server, ca, token));
  const manager = start('kube-controller-manager', {
    ...buildComponentFlags(kubeconfig, folder, managerPort),
    'service-account-private-key-file': keyFile,
  });
  // Pods are rejected until the controller manager has created the default service account.
  await manager.untilOk(`${server}/api/v1/namespaces/default/serviceaccounts/default`, token);
  return { server, token, ca, kubeconfig };
}

/** Builds the flags shared by the scheduler and the controller manager. */
const buildComponentFlags = (
  kubeconfig: string,
  folder: string,
  port: number,
): Readonly<Record<string, string>> => ({
  kubeconfig,
  'leader-elect': 'false',
  'bind-address': '127.0.0.1',
  'secure-port': String(port),
  'cert-dir': folder,
});

function buildKubeconfig(server: string, ca: string, token: string): string {
  // JSON is valid YAML.
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [
      {
        name: 'test',
        cluster: { server, 'certificate-authority-data': Buffer.from(ca).toString('base64') },
      },
    ],
    users: [{ name: 'admin', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
    'current-context': 'test',
  });
}

class ControlProcess {
  readonly #child: ChildProcess;
  readonly #forget: () => void;
  readonly #logFile: string;

  constructor(program: string, folder: string, flags: Readonly<Record<string, string>>) {
    this.#logFile = path.join(folder, `${path.basename(program)}.log`);
    const log = openSync(this.#logFile, 'w');
    const argv = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    this.#child = spawn(program, argv, { stdio: ['ignore', log, log] });
    closeSync(log);
    this.#forget = onProcessExit(() => this.#child.kill('SIGKILL'));
  }

  /** Polls `url` until it responds with 200. Throws if this process exits first. */
  async untilOk(url: string, token: string): Promise<void> {
    const deadline = performance.now() + READY_MS_MAX;
    while ((await fetchStatusCode(url, token)) !== 200) {
      if (this.#child.exitCode !== null || performance.now() > deadline) {
        const log = await readFile(this.#logFile, 'utf8');
        throw new Error(`${url} did not respond with 200: ${log.slice(-LOG_CHARS)}`);
      }
      await delay(READY_POLL_MS);
    }
  }

  async kill(): Promise<void> {
    const child = this.#child;
    child.kill('SIGKILL');
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
    this.#forget();
  }
}

/** Returns the HTTP status, or 0 if the request fails. */
function fetchStatusCode(url: string, token: string): Promise<number> {
  return new Promise((resolve) => {
    // The server generates its certificate at startup, so there is no CA to verify it against yet.
    const options = { rejectUnauthorized: false, headers: { authorization: `Bearer ${token}` } };
    const req = request(url, options, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    req.on('error', () => resolve(0));
    req.end();
  });
}
