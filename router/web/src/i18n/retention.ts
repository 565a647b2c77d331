/** A retention period as people say it. */
import { locale } from '.';

/** The settings count days, so five years are stored as 1,825 to 1,827 of them. */
export function retentionPeriod(days: number): string {
  const years = Math.floor(days / 365);
  const leapDays = days % 365;
  const isYears = years > 0 && leapDays <= Math.ceil(years / 4);
  const format = new Intl.NumberFormat(locale.value, {
    style: 'unit',
    unit: isYears ? 'year' : 'day',
    unitDisplay: 'long',
  });
  return format.format(isYears ? years : days);
}
