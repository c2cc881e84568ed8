export { EventQueue } from './event-queue.ts';
export { Machine, Process } from './machine.ts';
export { Network } from './network.ts';
export type { CallFailure, LinkFault } from './network.ts';
export { SeededRandom } from './seeded-random.ts';
