import type { Buffer } from 'node:buffer';
import type { RespWriter } from '@undermoon/resp';
import { splitElements } from '../../protocol/replies.ts';
import { LINE_END } from '../../protocol/resp-bytes.ts';

/** The latency distribution of one command. */
interface Histogram {
  calls: number;
  /** Non-cumulative call counts, keyed by bucket in microseconds. */
  readonly counts: Map<number, number>;
}

/**
 * Merges LATENCY HISTOGRAM replies. Their counts are cumulative and omit empty buckets, so they are converted to
 * per-bucket counts before being summed.
 */
export function writeHistograms(writer: RespWriter, replies: readonly Buffer[]): void {
  const histograms = new Map<string, Histogram>();
  for (const reply of replies) addReply(histograms, splitElements(reply));
  writer.map(histograms.size);
  for (const [name, { calls, counts }] of histograms) {
    writer.bulk(name).map(2).bulk('calls').integer(calls);
    writer.bulk('histogram_usec').map(counts.size);
    let sum = 0;
    for (const [bucket, count] of [...counts].toSorted(([a], [b]) => a - b)) {
      sum += count;
      writer.integer(bucket).integer(sum);
    }
  }
}

/** Adds one server's reply, which alternates command names and `["calls", n, "histogram_usec", buckets]`. */
function addReply(histograms: Map<string, Histogram>, elements: readonly Buffer[]): void {
  for (let i = 0; i + 1 < elements.length; i += 2) {
    const [name, value] = [elements[i], elements[i + 1]];
    if (name === undefined || value === undefined) continue;
    const key = readBulkText(name);
    const histogram = histograms.get(key) ?? { calls: 0, counts: new Map<number, number>() };
    histograms.set(key, histogram);
    const [, calls, , buckets] = splitElements(value);
    histogram.calls += parseInteger(calls);
    addBuckets(histogram.counts, buckets === undefined ? [] : splitElements(buckets));
  }
}

/** `elements` alternates buckets and their cumulative counts. */
function addBuckets(counts: Map<number, number>, elements: readonly Buffer[]): void {
  let before = 0;
  for (let i = 0; i + 1 < elements.length; i += 2) {
    const [bucket, sum] = [parseInteger(elements[i]), parseInteger(elements[i + 1])];
    counts.set(bucket, (counts.get(bucket) ?? 0) + sum - before);
    before = sum;
  }
}

function readBulkText(element: Buffer): string {
  return element.toString('latin1', element.indexOf(LINE_END) + 1, element.length - 2);
}

function parseInteger(element: Buffer | undefined): number {
  const number = Number(element?.toString('latin1', 1, element.length - 2));
  return Number.isSafeInteger(number) ? number : 0;
}
