// Replaces the credentials that a removed machine still has. That machine can read everything in the broker and etcd,
// so the new ones are sealed with a token that only the operator carries from machine to machine.
//
// Invariant: a machine enters a phase only when every machine has recorded the previous one in etcd, and machines in
// adjacent phases accept each other. The CAs go first: while the old one is trusted, its holder could pose as a
// server and be sent the new passwords.
import { getStatus } from '@undermoon/admin';

import type { ConfirmOptions } from './control-plane.ts';
import { MachineError, refuse } from './errors.ts';
import { isLost } from './growth.ts';
import type { Host, MachineOptions } from './host.ts';
import {
  adviseOnLostMachine,
  ETCD_PREFIX,
  openMachine,
  runOnHost,
  type Machine,
} from './machine.ts';
import { derive, seal, unseal } from './seal.ts';
import {
  generateCredentials,
  generateSecret,
  LAST_PHASE,
  type Credentials,
  type Rotation,
} from './state.ts';
import { confirmOutage, restartMachine } from './upgrade.ts';

/** `listAccepted` has the credentials of each phase. etcd reads its CA only when it starts. */
const PHASES: readonly { readonly goal: string; readonly restart?: 'control' | 'all' }[] = [
  { goal: 'receive the new credentials' },
  { goal: 'trust the new CAs', restart: 'control' },
  { goal: 'use new certificates' },
  { goal: 'drop the old CAs', restart: 'control' },
  { goal: 'accept the new passwords' },
  { goal: 'use the new passwords' },
  { goal: 'drop the old passwords' },
  { goal: 'close connections that logged in with them', restart: 'all' },
  { goal: 'finish' },
];
const PAYLOAD_KEY = `${ETCD_PREFIX}rotation`;
/** The services check their files once a second. */
export const RELOAD_MS = 1500;

/** Options of `rotateMachine`. It asks for confirmation only if the restart interrupts shards that have no replica. */
export interface RotateOptions extends ConfirmOptions {
  /** The token that the first machine returned. Omit it there. */
  readonly token?: string | undefined;
}

/** The result of `rotateMachine`. */
export interface RotationResult {
  readonly token: string;
  /** The machines that still need the token. If there are none, the rotation has finished. */
  readonly pending: readonly string[];
}

/** A rotation that has not finished. */
export interface PendingRotation {
  /** What every machine must do before the rotation continues, such as `trust the new CAs`. */
  readonly goal: string;
  /** The addresses of the machines that have not done that yet. */
  readonly waitingFor: readonly string[];
  /** What to run on each of them. It never contains the token, which is secret. */
  readonly command: string;
  /** If `command` needs the token, the address of a machine on which `undermoon machine rotate` prints it. */
  readonly tokenHolder: string | null;
}

interface Progress {
  readonly address: string;
  readonly proof: string;
  /** The last phase that the machine has completed. */
  readonly phase: number;
}

/**
 * Enrolls this machine in a rotation of both CAs, the internal passwords and the bootstrap token, and revokes all join
 * tokens. Nothing else changes until every machine has enrolled. On the last one, this waits until the end, which
 * includes a rolling restart. The work is done by a service, which continues after an interruption or a reboot.
 * @throws MachineError TOKEN, or REFUSED if another rotation is in progress or a machine is down
 */
export function rotateMachine(options: RotateOptions = {}): Promise<RotationResult> {
  return runOnHost(options, ['token', 'confirm'], async (host) => {
    let machine = await openMachine(host);
    const token = options.token ?? machine.state.rotation?.token ?? `umr1.${generateSecret(32)}`;
    const { address, rotation } = machine.state;
    if ((await listBehind(machine, token, 0)).includes(address)) {
      if (options.token === undefined) await confirmOutage(machine, options);
      machine = await openMachine(host, { lock: true });
      await enroll(machine, token, options.token === undefined);
      await host.unlock();
    } else if (rotation !== undefined) await host.systemctl('enable', '--now', 'undermoon-rotate');
    const pending = await listBehind(machine, token, 0);
    for (let phase = 1; phase <= LAST_PHASE && (pending.length === 0 || host.isDryRun); phase++) {
      await waitForPhase(host, token, phase);
    }
    return { token, pending };
  });
}

async function enroll(machine: Machine, token: string, isFirst: boolean): Promise<void> {
  const { host, state } = machine;
  if (state.joining !== undefined)
    refuse('this machine has not finished joining. Run "undermoon join"');
  let { rotation } = state;
  if (rotation?.token !== token) {
    // In phase 0 a machine may switch tokens, which resolves two rotations that were started at the same moment.
    if (isFirst || (rotation?.phase ?? 0) > 0) await refuseDuringRotation(machine);
    if (isFirst) await requireAllMachines(machine);
    const next = isFirst
      ? await publishCredentials(machine, token)
      : await fetchCredentials(machine, token);
    rotation = { token, next, phase: 0 };
  }
  await machine.save({ rotation });
  await host.systemctl('enable', 'undermoon-rotate');
  await host.systemctl('restart', 'undermoon-rotate');
  await completePhase(machine, rotation);
}

/** A rotation cannot be cancelled, and ends only when every machine has taken part. */
async function requireAllMachines(machine: Machine): Promise<void> {
  const lost = (await getStatus(machine.admin)).snapshot.proxies.find(isLost)?.host;
  const problem =
    lost === undefined
      ? await machine.checkControl(machine.state.controlMachines)
      : `${lost} is down. ${adviseOnLostMachine(lost)}`;
  if (problem !== null) refuse(`a rotation needs every machine, but ${problem}`);
}

async function publishCredentials(machine: Machine, token: string): Promise<Credentials> {
  const next = await generateCredentials(machine.state.bundle.credentials);
  await machine.host.step('store the sealed credentials in etcd', () =>
    machine.withEtcd((etcd) => etcd.put(PAYLOAD_KEY, seal(token, next))),
  );
  return next;
}

async function fetchCredentials(machine: Machine, token: string): Promise<Credentials> {
  const stored = await machine.withEtcd((etcd) => etcd.getPrefix(PAYLOAD_KEY));
  const next = unseal<Credentials>(token, stored.get(PAYLOAD_KEY) ?? '');
  if (next !== null && next.ca.cert !== machine.state.bundle.credentials.ca.cert) return next;
  throw new MachineError(
    'TOKEN',
    'the token does not belong to a rotation in progress. "undermoon machine rotate" on the first machine prints it again',
  );
}

/** Takes this machine through the remaining phases of its rotation. The service `undermoon-rotate` calls this. */
export function runRotation(options: Omit<MachineOptions, 'dryRun'> = {}): Promise<void> {
  return runOnHost(options, [], async (host) => {
    for (let reached = 0; reached <= LAST_PHASE;) {
      // The lock is free while it waits, so that certificates are renewed however long that takes.
      const machine = await openMachine(host, { lock: true });
      const { rotation, address, bundle } = machine.state;
      if (rotation === undefined) break;
      const phase = Math.max(reached, rotation.phase);
      if ((await listBehind(machine, rotation.token, phase)).includes(address)) {
        await completePhase(machine, { ...rotation, phase });
      }
      if (phase === LAST_PHASE) {
        await machine.save({
          bundle: { ...bundle, credentials: rotation.next },
          rotation: undefined,
        });
        break;
      }
      await host.unlock();
      await waitForPhase(host, rotation.token, phase);
      reached = phase + 1;
    }
    await host.systemctl('disable', 'undermoon-rotate');
  });
}

async function completePhase(machine: Machine, rotation: Rotation): Promise<void> {
  const { host } = machine;
  const { token, phase } = rotation;
  const restart = PHASES[phase]?.restart;
  // They contain the credentials of an earlier phase. A repeated phase leaves those for a replacement machine alone.
  if (phase === 0 || phase !== machine.state.rotation?.phase)
    await host.retry('revoke the join tokens', () => revokeJoinTokens(machine));
  await machine.save({ rotation });
  if (phase > 0) {
    await machine.reloadRedis();
    await host.system.sleep(RELOAD_MS);
  }
  if (restart !== undefined) await restartMachine(machine, restart);
  await host.retry(`record phase ${phase} in etcd`, async () => {
    const { address } = machine.state;
    const record = `${signProgress(token, address, phase)} ${phase}`;
    await machine.withEtcd((etcd) => etcd.put(`${PAYLOAD_KEY}/${address}`, record));
    return null;
  });
}

function revokeJoinTokens(machine: Machine): Promise<null> {
  return machine.withBroker(async (broker) => {
    for (const { name, role } of await broker.tokens()) {
      if (role === 'join') await broker.revokeToken(name);
    }
    return null;
  });
}

function waitForPhase(host: Host, token: string, phase: number): Promise<void> {
  const findProblem = async (): Promise<string | null> => {
    // The credentials change meanwhile.
    const behind = await listBehind(await openMachine(host), token, phase);
    return behind.length === 0
      ? null
      : `${behind.join(', ')} (see "journalctl -u undermoon-rotate" there)`;
  };
  return host.retry(`wait for all machines to ${PHASES[phase]?.goal}`, findProblem, Infinity);
}

async function listBehind(machine: Machine, token: string, phase: number): Promise<string[]> {
  const all = await readMemberProgress(machine);
  return all.flatMap((each) => (getCompletedPhase(each, token) >= phase ? [] : each.address));
}

/** Returns -1 unless the record belongs to the rotation with this token. */
function getCompletedPhase({ address, proof, phase }: Progress, token: string): number {
  return proof === signProgress(token, address, phase) ? phase : -1;
}

/** Returns `null` unless a rotation is in progress. */
export async function findPendingRotation(
  machine: Machine,
  addresses: readonly string[],
): Promise<PendingRotation | null> {
  const all = await readProgress(machine, addresses);
  const { address } = machine.state;
  // A removed machine may have been left in a rotation that the others have finished.
  const rotation = addresses.includes(address) ? machine.state.rotation : undefined;
  const active = all.filter(({ phase }) => phase < LAST_PHASE);
  const holder = rotation === undefined ? active[0]?.address : address;
  if (holder === undefined) return null;
  // Without the token, a finished record is taken for one of an earlier rotation, unless the others are about to finish.
  const isEnding = active.every(({ phase }) => phase === LAST_PHASE - 1);
  const phases = all.map((each) => {
    if (rotation !== undefined) return getCompletedPhase(each, rotation.token);
    return each.phase < LAST_PHASE || isEnding ? each.phase : -1;
  });
  const lowest = Math.min(...phases);
  const goal = PHASES[lowest + 1]?.goal;
  if (goal === undefined) return null;
  const waitingFor = all.flatMap((each, index) => (phases[index] === lowest ? each.address : []));
  // Once the rotation has finished, `machine rotate` without a token would start another.
  return lowest === -1
    ? { goal, waitingFor, command: 'undermoon machine rotate - <<< TOKEN', tokenHolder: holder }
    : { goal, waitingFor, command: 'systemctl start undermoon-rotate', tokenHolder: null };
}

/** Covers the current machines, so that removing a lost one lets the rotation continue. */
async function readMemberProgress(machine: Machine): Promise<Progress[]> {
  const addresses = await machine.listAddresses();
  if (!addresses.includes(machine.state.address))
    refuse('this machine is not a member of the cluster. See "undermoon machine list"');
  return readProgress(machine, addresses);
}

async function readProgress(machine: Machine, addresses: readonly string[]): Promise<Progress[]> {
  const stored = await machine.withEtcd((etcd) => etcd.getPrefix(`${PAYLOAD_KEY}/`));
  return addresses.map((address) => {
    const [proof = '', phase = LAST_PHASE] =
      stored.get(`${PAYLOAD_KEY}/${address}`)?.split(' ') ?? [];
    return { address, proof, phase: Number(phase) };
  });
}

/** The record of an earlier machine with this address would look like a rotation that never ends. */
export async function deleteProgress(machine: Machine): Promise<void> {
  await machine.withEtcd((etcd) => etcd.delete(`${PAYLOAD_KEY}/${machine.state.address}`));
}

export async function refuseDuringRotation(machine: Machine): Promise<void> {
  const all = await readMemberProgress(machine);
  if (machine.state.rotation !== undefined || all.some(({ phase }) => phase < LAST_PHASE))
    refuse('a rotation is in progress. Run "undermoon machine list" to see what it needs');
}

/** A removed machine can write to etcd. With a forged record, a machine would skip the restart that locks it out. */
function signProgress(token: string, address: string, phase: number): string {
  return derive(token, `progress ${address} ${phase}`).toString('hex');
}
