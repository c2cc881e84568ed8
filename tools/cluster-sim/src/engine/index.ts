export { EventQueue } from './event-queue.ts';
export type { ScheduledEvent } from './event-queue.ts';
export { Machine, Process } from './machine.ts';
export { Network } from './network.ts';
export type { Call, CallFailure } from './network.ts';
export { SeededRandom } from './seeded-random.ts';
