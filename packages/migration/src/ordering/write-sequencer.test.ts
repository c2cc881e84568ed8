import { chooseSeed, seededRandom, type SeededRandom, sizeForTier } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { randomCommand, SimulatedTransfer } from '../../test/simulated-transfer.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`write-sequencer.test.ts: TRANSFER_SEED=${seed}`);

const createTransfer = (...commands: readonly string[]): SimulatedTransfer => {
  const transfer = new SimulatedTransfer();
  write(transfer, ...commands);
  transfer.begin();
  return transfer;
};
const write = (transfer: SimulatedTransfer, ...commands: readonly string[]): void => {
  for (const command of commands) transfer.source.run(command.split(' '));
};

describe('a transfer with concurrent writes', () => {
  it('buffers writes that may follow an in-flight batch', () => {
    const transfer = createTransfer('RPUSH l{in} a');
    while (transfer.stepScan());
    transfer.stepRead();
    write(transfer, 'RPUSH l{in} b');
    transfer.stepStream();
    // If this write were applied before the batch, the batch would overwrite it.
    expect(transfer.stepWrite()).toBe(false);
    transfer.finish();
    expect(transfer.findDifferences()).toEqual([]);
    expect(transfer.sequencer.isExact).toBe(true);
  });

  it('leaves no remnant of a key that was emptied by positional removals', () => {
    const transfer = createTransfer('ZINCRBY z{in} 1 a');
    write(transfer, 'ZINCRBY z{in} 5 b', 'ZINCRBY z{in} 6 c');
    // The source keeps a, while the destination, which does not have a yet, keeps b.
    write(transfer, 'ZREMRANGEBYRANK z{in} 1 1', 'ZREMRANGEBYRANK z{in} 1 1', 'ZREM z{in} a');
    while (transfer.stepStream());
    transfer.finish();
    expect(transfer.source.read('z{in}')).toBe(null);
    expect(transfer.findDifferences()).toEqual([]);
  });

  it('copies keys again that were derived from other keys', () => {
    const transfer = createTransfer('SADD e1{in} a', 'SADD e2{in} b', 'SADD e3{out} c');
    write(transfer, 'SUNIONSTORE e4{in} e1{in} e2{in}', 'RENAME e1{in} e5{in}');
    write(transfer, 'SMOVE e3{out} e2{in} c', 'DEL e5{in} e3{out}');
    transfer.finish();
    expect(transfer.findDifferences()).toEqual([]);
  });

  it('starts a copy in parts again after a conditional SET', () => {
    const transfer = createTransfer('SET s{in} a');
    const { recopies } = transfer.sequencer;
    recopies.startPartialCopy('s{in}', null);
    write(transfer, 'SET s{in} b IFEQ a');
    while (transfer.stepStream());
    expect(recopies.getPartialCopy('s{in}')?.isInvalidated).toBe(true);
  });

  it('replays a multi-key write once all of its keys are in sync', () => {
    const transfer = createTransfer('SADD e1{in} a');
    transfer.finish();
    write(transfer, 'SUNIONSTORE e2{in} e1{in}', 'RENAME e2{in} e3{in}', 'ZINCRBY z{in} 1 a');
    write(transfer, 'ZREMRANGEBYRANK z{in} 0 0');
    while (transfer.stepStream());
    expect(transfer.sequencer.recopies.waitingCount).toBe(0);
    transfer.finish();
    expect(transfer.findDifferences()).toEqual([]);
  });
});

describe('sequencer errors', () => {
  it('reports a flush of the source', () => {
    const transfer = createTransfer('SET s{in} a');
    write(transfer, 'FLUSHALL');
    transfer.finish();
    expect(transfer.sequencer.error).toBe('KEYSPACE_REPLACED');
  });

  it('ignores a SWAPDB of database 0 with itself', () => {
    const transfer = createTransfer('SET s{in} a');
    write(transfer, 'SWAPDB 0 0');
    transfer.finish();
    expect(transfer.sequencer.error).toBeNull();
    write(transfer, 'SWAPDB 0 1');
    transfer.finish();
    expect(transfer.sequencer.error).toBe('KEYSPACE_REPLACED');
  });

  it('reports too many keys to copy again', () => {
    const transfer = new SimulatedTransfer({ recopyKeysMax: 2 });
    transfer.begin();
    write(transfer, 'SADD e1{in} a', 'RENAME e1{in} e2{in}', 'RENAME e2{in} e3{in}');
    while (transfer.stepStream());
    expect(transfer.sequencer.error).toBe('TOO_MANY_RECOPIES');
  });

  it('reports too many writes buffered behind a slow batch', () => {
    const transfer = new SimulatedTransfer({ bufferedBytesMax: 50 });
    write(transfer, 'SET s{in} a');
    transfer.begin();
    while (transfer.stepScan());
    write(transfer, 'SET s{in} b', 'SET s{in} c');
    while (transfer.stepStream());
    expect(transfer.sequencer.error).toBe('STREAM_TOO_FAR_AHEAD');
  });
});

it('synchronizes functions when they change', () => {
  const transfer = createTransfer();
  write(transfer, 'FUNCTION DELETE library');
  transfer.finish();
  expect(transfer.functionSyncs).toBe(1);
});

function randomStep(transfer: SimulatedTransfer, random: SeededRandom): void {
  random.pick([
    () => transfer.stepStream(),
    () => transfer.stepStream(),
    () => transfer.stepScan(),
    () => transfer.stepRead(),
    () => transfer.stepReply(),
    () => transfer.stepWrite(),
    () => transfer.stepWrite(),
    () => transfer.stepRecopy(),
    () => random.chance(0.05) && transfer.breakReads(),
  ])();
}

function randomWrite(transfer: SimulatedTransfer, random: SeededRandom): void {
  try {
    transfer.source.run(randomCommand(random));
  } catch {
    // The command failed without changing anything.
  }
}

/** Runs a transfer under random writes. Returns the recopy queue size summed over all steps. */
function runRandomTransfer(copySeed: number, hasStream = true): number {
  const random = seededRandom(copySeed);
  const transfer = new SimulatedTransfer({ hasStream });
  let recopied = 0;
  for (let i = random.int(30); i > 0; i--) randomWrite(transfer, random);
  transfer.begin();
  const writes = random.int(8);
  for (let i = 0; i < 200; i++) {
    if (random.int(8) < writes) randomWrite(transfer, random);
    randomStep(transfer, random);
    recopied += transfer.sequencer.recopies.waitingCount;
  }
  transfer.finish();
  const failure = `TRANSFER_SEED=${copySeed}`;
  expect(transfer.sequencer.error, failure).toBe(null);
  expect(transfer.sequencer.isExact, failure).toBe(true);
  expect(transfer.findDifferences(), failure).toEqual([]);
  return recopied;
}

it.each([
  ['its writes', true],
  ['only modified keys', false],
])('is exact for random writes and interleavings when the source reports %s', (_, hasStream) => {
  const RUNS = sizeForTier({ full: 350, long: 1000 });
  let recopied = 0;
  for (let run = 0; run < RUNS; run++) recopied += runRandomTransfer(seed + run, hasStream);
  expect(recopied).toBeGreaterThan(RUNS);
});

it('is exact when an element is moved out of a key that is deleted before the scan finds it', () => {
  expect(runRandomTransfer(3_141_943_589)).toBeGreaterThan(0);
});
