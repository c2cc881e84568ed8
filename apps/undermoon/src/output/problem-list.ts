import type { ReportedProblem } from '@undermoon/broker-api/client';

import { toPlainText } from './print.ts';
import { paint, type TableStyle } from './status-table.ts';

/** The style and the width of text. */
export interface TextStyle extends TableStyle {
  readonly columns: number;
}

/** The color of each severity. */
export const SEVERITY_COLORS = { critical: 'bad', warning: 'caution', info: 'faint' } as const;

/** The width of the labels at the start of a line, such as `critical` or `cluster`. */
export const LABEL_WIDTH = 9;

/** More problems with the same code and severity are only counted. */
const SAME_CODE_MAX = 4;

/** Returns the style for stdout. Text is at most 100 columns wide. */
export function getTextStyle(hasColor: boolean): TextStyle {
  const columns = process.stdout.isTTY ? process.stdout.columns : 0;
  return { hasColor, columns: Math.min(100, columns || 100) };
}

/** Formats each problem with what the system is doing about it, and its fix. */
export function formatProblems(problems: readonly ReportedProblem[], style: TextStyle): string[] {
  const indent = ' '.repeat(LABEL_WIDTH);
  const getKind = ({ severity, code }: ReportedProblem): string => `${severity} ${code}`;
  return [...new Set(problems.map(getKind))].flatMap((kind) => {
    const same = problems.filter((problem) => getKind(problem) === kind);
    const lines = same
      .slice(0, SAME_CODE_MAX)
      .flatMap(({ severity, message, remediation, fix }) => [
        ...wrap(severity.padEnd(LABEL_WIDTH), message, style.columns).map((line, index) =>
          index === 0
            ? line.replace(severity, paint(severity, SEVERITY_COLORS[severity], style))
            : line,
        ),
        ...(remediation === null ? [] : wrap(`${indent}now: `, remediation, style.columns)),
        ...wrap(`${indent}fix: `, fix, style.columns),
      ]);
    const rest = same.length - SAME_CODE_MAX;
    return rest > 0 ? [...lines, `${indent}and ${rest} more like this; --json lists all`] : lines;
  });
}

/** Wraps text after a label, with a hanging indent. Text in double quotes stays on one line, so that it can be copied. */
export function wrap(label: string, text: string, columns: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const [match] of text.matchAll(/(?:"[^"]*"|\S)+/g)) {
    const word = toPlainText(match);
    if (line !== '' && label.length + line.length + 1 + word.length > columns) {
      lines.push(line);
      line = '';
    }
    line += line === '' ? word : ` ${word}`;
  }
  const indent = ' '.repeat(label.length);
  return [...lines, line].map((each, index) => (index === 0 ? label : indent) + each);
}
