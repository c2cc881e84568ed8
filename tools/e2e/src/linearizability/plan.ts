import { seededRandom } from '@undermoon/testkit';
import { type ControlName, CONTROLS } from './controls.ts';
import { planMixedScenes, type Scene } from './scenes.ts';

/** What the command line asks for. */
export interface Request {
  readonly seed: number;
  /** If there is none, the control or the seed chooses them. */
  readonly scenes: readonly Scene[];
  readonly control: ControlName | undefined;
  readonly proxyFile: string | undefined;
  readonly localReads: boolean;
}

export interface Plan extends Request {
  readonly durability: string;
  readonly replicas: number;
  readonly threads: number;
  /** The number of servers on each host. */
  readonly hosts: readonly number[];
}

/** The lowest three bits of the seed choose the cluster. All of it chooses the order and the details of the faults. */
export function planRun(request: Request): Plan {
  const { seed, control } = request;
  const scenes =
    control === undefined || request.scenes.length > 0 ? request.scenes : [CONTROLS[control].scene];
  const needsLocalReads = scenes.some((scene) => scene.needsLocalReads);
  const replicas = seed & 1 || needsLocalReads ? 2 : 1;
  const threads = seed & 2 ? 3 : 1;
  const replicated = seed & 4 ? 'replicated_strict' : 'replicated';
  const common = {
    ...request,
    durability: control === 'async' ? 'async' : replicated,
    replicas,
    threads,
    localReads: request.localReads || needsLocalReads,
  };
  // With one server per host, a fault of one shard spares the other.
  if (scenes.length > 0)
    return { ...common, scenes, hosts: Array.from({ length: 2 * (replicas + 1) }, () => 1) };
  const hosts = Array.from({ length: replicas + 2 }, () => replicas + 1);
  return { ...common, scenes: planMixedScenes(seededRandom(seed), replicas), hosts };
}
