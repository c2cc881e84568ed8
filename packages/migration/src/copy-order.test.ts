import { chooseSeed, seededRandom, type SeededRandom } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { randomCommand, ToyCopy } from '../test/toy-copy.ts';

const seed = chooseSeed(process.env['COPY_SEED']);
console.log(`copy-order.test.ts: COPY_SEED=${seed}`);

const copyOf = (...commands: readonly string[]): ToyCopy => {
  const copy = new ToyCopy();
  write(copy, ...commands);
  copy.begin();
  return copy;
};
const write = (copy: ToyCopy, ...commands: readonly string[]): void => {
  for (const command of commands) copy.source.run(command.split(' '));
};

describe('a copy during which somebody writes', () => {
  it('holds writes that may belong behind a batch which is on its way', () => {
    const copy = copyOf('RPUSH l{in} a');
    while (copy.stepScan());
    copy.stepRead();
    write(copy, 'RPUSH l{in} b');
    copy.stepStream();
    // Done before the value arrives, it would be lost with what that replaces.
    expect(copy.stepWrite()).toBe(false);
    copy.finish();
    expect(copy.differences()).toEqual([]);
    expect(copy.order.isExact).toBe(true);
  });

  it('leaves nothing of a key that is gone, though its last elements went by their order', () => {
    const copy = copyOf('ZINCRBY z{in} 1 a');
    write(copy, 'ZINCRBY z{in} 5 b', 'ZINCRBY z{in} 6 c');
    // The source keeps a, and the copy, which does not know it yet, keeps b.
    write(copy, 'ZREMRANGEBYRANK z{in} 1 1', 'ZREMRANGEBYRANK z{in} 1 1', 'ZREM z{in} a');
    while (copy.stepStream());
    copy.finish();
    expect(copy.source.read('z{in}')).toBe(null);
    expect(copy.differences()).toEqual([]);
  });

  it('copies keys again that were made out of others', () => {
    const copy = copyOf('SADD e1{in} a', 'SADD e2{in} b', 'SADD e3{out} c');
    write(copy, 'SUNIONSTORE e4{in} e1{in} e2{in}', 'RENAME e1{in} e5{in}');
    write(copy, 'SMOVE e3{out} e2{in} c', 'DEL e5{in} e3{out}');
    copy.finish();
    expect(copy.differences()).toEqual([]);
  });

  it('does so no more once all that they are made of is right', () => {
    const copy = copyOf('SADD e1{in} a');
    copy.finish();
    write(copy, 'SUNIONSTORE e2{in} e1{in}', 'RENAME e2{in} e3{in}', 'ZINCRBY z{in} 1 a');
    write(copy, 'ZREMRANGEBYRANK z{in} 0 0');
    while (copy.stepStream());
    expect(copy.order.recopies.waitingCount).toBe(0);
    copy.finish();
    expect(copy.differences()).toEqual([]);
  });
});

describe('a copy that cannot go on', () => {
  it('says that the source was emptied', () => {
    const copy = copyOf('SET s{in} a');
    write(copy, 'FLUSHALL');
    copy.finish();
    expect(copy.order.fault).toBe('EVERYTHING_CHANGED');
  });

  it('is not one whose source swaps a database with itself', () => {
    const copy = copyOf('SET s{in} a');
    write(copy, 'SWAPDB 0 0');
    copy.finish();
    expect(copy.order.fault).toBeNull();
    write(copy, 'SWAPDB 0 1');
    copy.finish();
    expect(copy.order.fault).toBe('EVERYTHING_CHANGED');
  });

  it('says that more keys than it may note have to be copied again', () => {
    const copy = new ToyCopy({ recopyKeysMax: 2 });
    copy.begin();
    write(copy, 'SADD e1{in} a', 'RENAME e1{in} e2{in}', 'RENAME e2{in} e3{in}');
    while (copy.stepStream());
    expect(copy.order.fault).toBe('TOO_MANY_RECOPIES');
  });

  it('says that the source answers too late for what is written there', () => {
    const copy = new ToyCopy({ heldBytesMax: 50 });
    write(copy, 'SET s{in} a');
    copy.begin();
    while (copy.stepScan());
    write(copy, 'SET s{in} b', 'SET s{in} c');
    while (copy.stepStream());
    expect(copy.order.fault).toBe('STREAM_TOO_FAR_AHEAD');
  });
});

it('synchronizes functions when they change', () => {
  const copy = copyOf();
  write(copy, 'FUNCTION DELETE library');
  copy.finish();
  expect(copy.functionSyncs).toBe(1);
});

function randomStep(copy: ToyCopy, random: SeededRandom): void {
  random.pick([
    () => copy.stepStream(),
    () => copy.stepStream(),
    () => copy.stepScan(),
    () => copy.stepRead(),
    () => copy.stepAnswer(),
    () => copy.stepWrite(),
    () => copy.stepWrite(),
    () => copy.stepRecopy(),
    () => random.chance(0.05) && copy.breakReads(),
  ])();
}

function randomWrite(copy: ToyCopy, random: SeededRandom): void {
  try {
    copy.source.run(randomCommand(random));
  } catch {
    // A client got an error, and nothing changed.
  }
}

/** Copies while random things are written. Returns how many keys waited to be copied again, over all steps. */
function copyAtRandom(copySeed: number, hasStream = true): number {
  const random = seededRandom(copySeed);
  const copy = new ToyCopy({ hasStream });
  let recopied = 0;
  for (let i = random.int(30); i > 0; i--) randomWrite(copy, random);
  copy.begin();
  const writes = random.int(8);
  for (let i = 0; i < 200; i++) {
    if (random.int(8) < writes) randomWrite(copy, random);
    randomStep(copy, random);
    recopied += copy.order.recopies.waitingCount;
  }
  copy.finish();
  const failure = `COPY_SEED=${copySeed}`;
  expect(copy.order.fault, failure).toBe(null);
  expect(copy.order.isExact, failure).toBe(true);
  expect(copy.differences(), failure).toEqual([]);
  return recopied;
}

it.each([
  ['the stream of its writes', true],
  ['only which keys change', false],
])('is exact whatever is written and whoever is slow, when the source gives %s', (_, hasStream) => {
  const COPIES = 1000;
  let recopied = 0;
  for (let run = 0; run < COPIES; run++) recopied += copyAtRandom(seed + run, hasStream);
  expect(recopied).toBeGreaterThan(COPIES);
});

it('is exact when an element moves away from a key that is gone before it is listed', () => {
  expect(copyAtRandom(3_141_943_589)).toBeGreaterThan(0);
});
