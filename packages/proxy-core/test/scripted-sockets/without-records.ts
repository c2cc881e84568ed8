import { onTestFinished, vi } from 'vitest';
import { ServerGate } from '../../src/backend/server-gate.ts';
import { LoopAtomicCommands } from '../../src/commands/atomic/atomic-commands.ts';

/** Keeps the proxies of this test from reading the records of transactions, which a scripted server does not have. */
export function skipRecords(): void {
  const spies = [
    vi.spyOn(ServerGate.prototype, 'isRelocked', 'get').mockReturnValue(true),
    vi.spyOn(LoopAtomicCommands.prototype, 'onChange').mockReturnValue(),
    vi.spyOn(LoopAtomicCommands.prototype, 'tick').mockReturnValue(),
  ];
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()));
}
