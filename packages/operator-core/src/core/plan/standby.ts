// `spec.standby` says which archive to follow, and the broker's role of the cluster says whether that applies. The
// operator never changes the role: the user demotes and promotes, with the same commands as anywhere else.
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { getObjectNames } from '../names.ts';
import type { StandbyPlan } from '../objects/protection.ts';
import type { SecretValues } from '../objects/secrets.ts';
import type { StandbySpec } from '../resource.ts';
import { findProblem, select } from './archive-pods.ts';
import { findCreationFailure } from './creation-failure.ts';
import { findCluster, getRole, listMembers } from './members.ts';
import type { ObservedState } from './observed-state.ts';
import type { Finding, StandbyProgress } from './status.ts';
import { hasAllProxies, wasCreated } from './steps.ts';

type Objects = readonly KubernetesObject[];
type Outcome = Omit<Finding, 'type'>;

const not = (phase: string, message: string): Outcome => ({ is: false, phase, message });

/** Decides about the pod that runs `undermoon standby run`. `objects` are all objects of the resource. */
export function planStandby(
  state: ObservedState,
  objects: Objects,
  secrets: SecretValues,
): StandbyPlan & StandbyProgress {
  const { spec, status } = state.resource;
  const isStandby = getRole(state) === 'standby';
  const base = { isStandby, hasRunner: false, discards: false, followed: '', condition: null };
  const report = (outcome: Outcome): Finding => ({ type: 'StandbyReady', ...outcome });
  if (spec.standby === undefined) {
    const message = 'the cluster is a standby; set spec.standby again to follow or promote it';
    return { ...base, condition: isStandby ? report(not('Failed', message)) : null };
  }
  const { location, discard } = spec.standby;
  const followed = isStandby ? location : z.string().catch('').parse(status['standbyLocation']);
  const [deployment] = select(objects, 'standby', 'Deployment');
  const obstacle = findObstacle(state, location === followed, deployment !== undefined);
  if (obstacle !== null) return { ...base, followed, condition: report(obstacle) };
  const problem =
    (deployment && findCreationFailure(deployment, [], [], () => 0)) ??
    findPodProblem(state, spec.standby, select(objects, 'standby', 'Pod'), secrets);
  return {
    isStandby,
    hasRunner: true,
    discards: discard !== undefined && discard === getDataId(state),
    followed,
    condition: report(describeProgress(state, problem)),
  };
}

/** Says why the standby must not run, or returns `null`. */
function findObstacle(state: ObservedState, wasFollowed: boolean, exists: boolean): Outcome | null {
  const role = getRole(state);
  if (role === 'standby') return null;
  // The field of an earlier time as a standby must not take effect again at the next demotion.
  if (wasFollowed) return not('Promoted', 'this standby has been promoted; remove spec.standby');
  if (role === 'primary' || role === 'fenced') {
    const command = `undermoon standby demote ${state.resource.spec.clusterName}`;
    return not('NotDemoted', `the cluster has data of its own; to fail back, run "${command}"`);
  }
  if (role === null && wasCreated(state)) return not('Waiting', 'waiting for the metadata');
  const canStart = state.imageSupport === 'supported' && hasAllProxies(state, listMembers(state));
  return exists || canStart ? null : not('Waiting', 'waiting for pods to start');
}

/** The cluster gets a new ID whenever a standby replaces its data, so consent to that cannot apply twice. */
function getDataId(state: ObservedState): string | undefined {
  const cluster = findCluster(state);
  return cluster?.id ?? cluster?.name;
}

function findPodProblem(
  state: ObservedState,
  standby: StandbySpec,
  pods: Objects,
  secrets: SecretValues,
): string | null {
  const problem = findProblem(standby, pods, secrets);
  if (problem?.includes('--discard') !== true) return problem;
  return `${problem}; the pod's log has the details; to pass --discard, set spec.standby.discard to "${getDataId(state)}"`;
}

function describeProgress(
  { resource, problems, standby: status }: ObservedState,
  podProblem: string | null,
): Outcome {
  // Until the broker has reserved its servers, the process can report to nobody.
  const log = `kubectl logs -n ${resource.namespace} deploy/${getObjectNames(resource).standby}`;
  if (status?.isRunning !== true)
    return podProblem === null
      ? not('Waiting', `waiting for the standby to report; if this lasts, read "${log}"`)
      : not('Failed', podProblem);
  const { report } = status;
  if (report?.error) return not('Failed', report.error);
  if (report === null || report.phase === 'loading') return not('Loading', 'loading the archive');
  if (report.missingReplicas > 0) return not('Loading', 'waiting for replicas to sync');
  const behind = problems.find(({ code }) => code === 'STANDBY_BEHIND');
  if (behind !== undefined) return not('Behind', behind.message);
  return { is: true, phase: report.phase === 'holding' ? 'Holding' : 'Following', message: '' };
}
