/** The names of countries and shipping areas. */
import type { ZoneDraft } from '../../core/zones';
import { locale, t } from '../../i18n';

/** Names prefixes such as `JP`, `KR63` and the empty one, with each country once. */
export function areaNames(areas: readonly string[]): string {
  const names = new Intl.DisplayNames(locale.value, { type: 'region' });
  const nameOf = (code: string): string => {
    if (code === '') return t('zones.elsewhere');
    const country = names.of(code) ?? code;
    if (areas.includes(code)) return country;
    const prefixes = areas.filter((area) => area.startsWith(code)).map((area) => area.slice(2));
    return t('zones.prefixed', { country, prefixes: prefixes.join('/') });
  };
  return [...new Set(areas.map((area) => area.slice(0, 2)))].map(nameOf).join(', ');
}

/** One line for each zone. */
export const describeZones = (zones: readonly ZoneDraft[]): string =>
  zones
    .map(({ countries, prefixes, currency, fee, additional_fee: additional, excluded }) => {
      const fees = excluded ? t('zones.none') : t('zones.fees', { fee: fee || 0, additional: additional || 0 });
      return [areaNames(countries.length > 0 ? countries : ['']), prefixes, currency, fees].filter(Boolean).join(' · ');
    })
    .join('\n');
