/** Formats milliseconds as `hh:mm:ss.mmm`. */
export function formatTime(ms: number): string {
  const pad = (value: number, width = 2): string => String(Math.floor(value)).padStart(width, '0');
  const minutes = pad((ms / 60_000) % 60);
  return `${pad(ms / 3_600_000)}:${minutes}:${pad((ms / 1000) % 60)}.${pad(ms % 1000, 3)}`;
}
