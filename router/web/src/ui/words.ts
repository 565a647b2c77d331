/** Phrases that several parts of the room share. */
import { seconds, t } from '../i18n';

/** A length of time: `3.2s`, `14m 7s`, `2h 5m`. */
export function formatSpan(ms: number): string {
  if (ms < 59_950) return t('time.seconds', { s: ms % 1_000 === 0 ? ms / 1_000 : seconds(ms) });
  const total = Math.round(ms / 1_000);
  const [h, m, s] = [Math.floor(total / 3_600), Math.floor(total / 60) % 60, total % 60];
  const parts = [
    h > 0 && t('time.hours', { h }),
    m > 0 && t('time.minutes', { m }),
    h === 0 && s > 0 && t('time.seconds', { s }),
  ];
  return parts.filter(Boolean).join(' ');
}

/** A change of the deadline: `−3.2s` or `+10s`. */
export const formatShift = (ms: number): string => `${ms < 0 ? '−' : '+'}${formatSpan(Math.abs(ms))}`;
