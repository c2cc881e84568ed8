// Preloaded into a broker to make its wall clock jump up to a day in either direction. Timers are unaffected, as
// when the system time is changed.
const DAY_MS = 86_400_000;
const JUMP_EVERY = 50;

const realNow = Date.now;
let calls = 0;
let offsetMs = 0;
Date.now = () => {
  calls += 1;
  if (calls % JUMP_EVERY === 0) offsetMs = Math.round((Math.random() * 2 - 1) * DAY_MS);
  return realNow() + offsetMs;
};
