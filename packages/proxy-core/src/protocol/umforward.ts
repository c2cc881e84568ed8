import { Buffer } from 'node:buffer';
import { LINE_END } from './resp-bytes.ts';

/** Wraps a command in UMFORWARD for another proxy, which may forward it at most `hopsMax` more times. */
export function encodeUmforward(command: Buffer, hopsMax: number): Buffer {
  const argsStart = command.indexOf(LINE_END) + 1;
  const count = Number(command.toString('latin1', 1, argsStart - 2));
  const hops = String(hopsMax);
  const head = `*${count + 2}\r\n$9\r\nUMFORWARD\r\n$${hops.length}\r\n${hops}\r\n`;
  return Buffer.concat([Buffer.from(head), command.subarray(argsStart)]);
}
