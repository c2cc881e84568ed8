const CIRCLE = 'M14.25 8A6.25 6.25 0 1 1 1.75 8a6.25 6.25 0 0 1 12.5 0Z';

// Every severity has its own outline, so that none is told by colour alone.
const PATHS = {
  ok: `${CIRCLE}M5.4 8.2l1.8 1.8 3.4-3.8`,
  info: `${CIRCLE}M8 7.5V11M8 5v.01`,
  warning: 'M8 2 14.5 13.5h-13ZM8 6.5v3M8 11.5v.01',
  critical: 'M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4ZM6 6l4 4M10 6l-4 4',
  neutral: `${CIRCLE}M5.5 8h5`,
  check: 'm3 8.5 3.2 3.2L13 4.5',
  copy: 'M5.75 5.75h8v8h-8ZM10.25 3.5V2.25h-8v8H3.5',
  arrow: 'M3 8h10M9 4l4 4-4 4',
  close: 'm4 4 8 8M12 4l-8 8',
  lock: 'M3.25 7.25h9.5v6.5h-9.5ZM5.25 7V5a2.75 2.75 0 0 1 5.5 0v2',
  moon: 'M7.5 2A6 6 0 1 0 14 8.5 4.7 4.7 0 0 1 7.5 2Z',
  sun: 'M10.75 8a2.75 2.75 0 1 1-5.5 0 2.75 2.75 0 0 1 5.5 0ZM8 1.5v1M8 13.5v1M1.5 8h1M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M3.4 12.6l.7-.7M11.9 4.1l.7-.7',
  exit: 'M6.5 2.25h-4v11.5h4M6.5 8H14M11 5l3 3-3 3',
  server: 'M2.25 2.75h11.5v4.5H2.25ZM2.25 8.75h11.5v4.5H2.25ZM4.75 5v.01M4.75 11v.01',
  pulse: 'M1.5 8h3l2-5 3 10 2-5h3',
};

export type IconName = keyof typeof PATHS;

/** A decorative icon. The text next to it must say the same. */
export function Icon({ name }: { name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
