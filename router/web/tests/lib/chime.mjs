// Recognises the chime of the studio's test source (src/net/testpicture.ts) in decoded audio.

const CHIME_HZ = 660;
/** The chime starts at 0.08, and is still well above the codecs' noise at the end of this window. */
const WINDOW_SECONDS = 0.05;
const AUDIBLE = 0.02;

/** The peak amplitude of `samples`, and the frequency right after that peak, from its zero crossings. */
export function loudestTone(samples, sampleRate) {
  const length = Math.round(WINDOW_SECONDS * sampleRate);
  let [start, crossings] = [0, 0];
  for (let i = 0; i < samples.length - length; i += 1) if (samples[i] > samples[start]) start = i;
  for (let i = start; i < start + length; i += 1) if (samples[i] < 0 && samples[i + 1] >= 0) crossings += 1;
  return { peak: samples[start], hz: crossings / WINDOW_SECONDS };
}

export const isChime = ({ peak, hz }) => peak > AUDIBLE && Math.abs(hz - CHIME_HZ) <= 40;
