import { describe, expect, it } from 'vitest';
import { Cell, type Attempt } from './cell.ts';
import { CELL_KINDS, type CellKind, type Operation } from './operation.ts';
import { seededRandom } from '@undermoon/testkit';

const TIMES = { faultAt: 10_000, recoveredAt: 12_000, replicationLagMs: 1000 };

function createCell(kind: CellKind): Cell {
  return new Cell({ label: 'test', id: 'c1' }, kind, 'tag');
}

/** Returns the next operation that uses one of these commands. */
function choose(cell: Cell, ...names: readonly string[]): Operation {
  const random = seededRandom(1);
  for (let count = 0; count < 1000; count += 1) {
    const operation = cell.choose(random);
    if (names.includes(operation.args[0] ?? '')) return operation;
  }
  throw new Error(`never chosen: ${names.join(', ')}`);
}

/** Writes a string, acknowledged at time `at`, and returns the value written. */
function write(cell: Cell, at: number): string {
  const operation = choose(cell, 'SET');
  expect(cell.onReply({ operation, issuedAt: at - 1 }, 'OK', at)).toBeNull();
  return operation.args[2] ?? '';
}

function attempt(operation: Operation): Attempt {
  return { operation, issuedAt: 0 };
}

describe('without faults', () => {
  it.each(CELL_KINDS)('accepts any correct sequence of commands on a %s', (kind) => {
    const cell = createCell(kind);
    const random = seededRandom(7);
    // Model the server by applying each operation to a separate value.
    let value = cell.read().apply(null).value;
    for (let count = 0; count < 300; count += 1) {
      const operation = cell.choose(random);
      const effect = operation.apply(value);
      ({ value } = effect);
      expect(cell.onReply(attempt(operation), effect.reply, count)).toBeNull();
    }
    expect(cell.onReply(attempt(cell.read()), cell.read().apply(value).reply, 300)).toBeNull();
  });

  it('reports an inconsistent reply', () => {
    const cell = createCell('text');
    write(cell, 1);
    const last = write(cell, 2);
    const read = attempt(cell.read());
    expect(cell.onReply(read, 'c1.0', 3)).toContain(`expected "${last}"`);
    expect(cell.onReply(read, null, 3)).toContain('got null');
    expect(cell.onReply(read, last, 3)).toBeNull();
  });

  it('allows both outcomes of a command without a reply until one is observed', () => {
    const cell = createCell('text');
    const first = write(cell, 1);
    const lost = choose(cell, 'SET');
    cell.onNoReply(attempt(lost));
    const read = attempt(cell.read());
    expect(cell.onReply(read, lost.args[2], 3)).toBeNull();
    expect(cell.onReply(read, first, 4)).toContain('expected');
  });
});

describe('during a fault', () => {
  it('tolerates and counts the loss of a recent write', () => {
    const cell = createCell('text');
    const kept = write(cell, 8000);
    write(cell, 9500);
    cell.beginFault();
    expect(cell.adopt(kept, TIMES)).toBeNull();
    expect(cell.lostCount).toBe(1);
    expect(cell.onReply(attempt(cell.read()), kept, 13_000)).toBeNull();
  });

  it('reports the loss of a write acknowledged long before the fault', () => {
    const cell = createCell('text');
    const old = write(cell, 5000);
    const replicated = write(cell, 8000);
    cell.beginFault();
    expect(cell.adopt(old, TIMES)).toContain(`"${replicated}" was acknowledged -2000 ms`);
  });

  it('reports the loss of a write acknowledged after recovery', () => {
    const cell = createCell('text');
    const old = write(cell, 8000);
    cell.beginFault();
    const later = write(cell, 12_500);
    expect(cell.adopt(old, TIMES)).toContain(`"${later}" was acknowledged 2500 ms`);
  });

  it('allows a write without a reply to overwrite one acknowledged after recovery', () => {
    const cell = createCell('text');
    write(cell, 8000);
    cell.beginFault();
    const late = choose(cell, 'SET');
    cell.onNoReply(attempt(late));
    write(cell, 12_500);
    expect(cell.adopt(late.args[2], TIMES)).toBeNull();
    expect(cell.lostCount).toBe(0);
    // The late write must have arrived before the next fault.
    write(cell, 14_000);
    cell.beginFault();
    expect(cell.adopt(late.args[2], { ...TIMES, faultAt: 16_000 })).toContain('was acknowledged');
  });

  it('allows duplicate increments up to the retry limit', () => {
    const twice = createCell('counter');
    const operation = choose(twice, 'INCR');
    twice.beginFault();
    expect(twice.onReply({ operation, issuedAt: 10_500 }, 2, 11_000)).toBeNull();
    expect(twice.adopt('2', TIMES)).toBeNull();
    const never = createCell('counter');
    never.beginFault();
    expect(never.adopt('1', TIMES)).toContain('more than was ever added');
  });

  it('immediately reports a value that belongs to another key', () => {
    const cell = createCell('hash');
    cell.beginFault();
    const read = attempt(cell.read());
    expect(cell.onReply(read, ['f1', 'c1.4'], 11_000)).toBeNull();
    expect(cell.onReply(read, ['f1', 'c2.4'], 11_000)).toContain('written to another key');
  });
});
