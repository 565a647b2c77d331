/** Describes the settings that a preset changes, as short phrases in the reader's language. */
import type { IdentityRules, IdentityTrigger } from '../../core/identity';
import { zoneAreas } from '../../core/zones';
import { isKey, locale, money, t } from '../../i18n';
import { retentionPeriod } from '../../i18n/retention';
import type { PresetSettings } from '../../net/setup';
import { areaNames } from '../shipping/names';

export const TOPICS = [
  'currencies',
  'sellers',
  'dispatch',
  'returns',
  'shipping',
  'tax',
  'commission_tax',
  'reports',
] as const;
const PPM_PER_PERCENT = 10_000;

/** A country's name, or the region's code of a place such as `US-NY`. */
export const placeName = (place: string): string =>
  place.split('-')[1] ?? new Intl.DisplayNames(locale.value, { type: 'region' }).of(place) ?? place;

const places = (codes: string[]): string => codes.map((code) => placeName(code)).join(', ');
const percent = (ppm: number): string => `${ppm / PPM_PER_PERCENT}%`;

function scope({ when, sales, revenue = [], needs_both }: IdentityTrigger): string {
  if (when !== 'threshold') return t(`identity.settings.${when}`);
  const limits = revenue.map(({ amount, currency }) => money(amount, currency));
  if (sales != null) limits.unshift(t('setup.is.sales', { n: sales }));
  const list = new Intl.ListFormat(locale.value, { type: needs_both ? 'conjunction' : 'disjunction' });
  return t('setup.is.threshold', { list: list.format(limits) });
}

function fields(names: string[]): string {
  const keys = ['legal_name', ...names].map((name) => `identity.field.${name}`);
  return keys
    .filter(isKey)
    .map((key) => t(key))
    .join(', ');
}

const identity = (rules: IdentityRules): string[] => [
  `${t('identity.settings.require')}: ${scope(rules.require)}`,
  `${t('identity.settings.disclose')}: ${scope(rules.disclose)}`,
  `${t('identity.settings.private')}: ${fields(rules.private_fields)}`,
  `${t('identity.settings.trader')}: ${fields(rules.trader_fields)}`,
  rules.needs_verification ? t('identity.settings.needs_verification') : '',
  `${t('identity.settings.grace_days')}: ${rules.grace_days}`,
  t('setup.is.retention', { period: retentionPeriod(rules.retention_days) }),
];

const withdrawal = ({ returns }: PresetSettings): string[] => [
  t('setup.is.withdrawal', { days: returns.withdrawal_days }),
  returns.traders_only ? t('returns.rules.traders_only') : '',
  ...(['send_days', 'transit_days', 'refund_days'] as const).map(
    (name) => `${t(`returns.rules.${name}`)}: ${returns[name]}`,
  ),
  returns.strikes_cancellations ? t('setup.is.strikes') : '',
];

const destinations = ({ home_countries: home, excluded_countries: excluded, surcharges }: PresetSettings): string[] => [
  t('setup.is.home', { list: places(home) || t('setup.is.any') }),
  excluded.length > 0 ? t('setup.is.excluded', { list: places(excluded) }) : '',
  ...surcharges.map((zone) =>
    t('setup.is.surcharge', { area: areaNames(zoneAreas(zone)), amount: money(zone.fee, zone.currency) }),
  ),
];

function salesTax({ tax }: PresetSettings): string[] {
  const rates = tax.rates.map((row) =>
    [placeName(row.country), row.region, row.postal_prefix, row.category, percent(row.rate_ppm)]
      .filter(Boolean)
      .join(' '),
  );
  return [
    t(tax.inclusive ? 'setup.is.inclusive' : 'setup.is.added'),
    t(`setup.is.liable.${tax.liability}`),
    tax.source === 'provider' ? t('setup.is.provider') : rates.join(', ') || t('setup.is.noRates'),
  ];
}

const commissionTax = ({ tax }: PresetSettings): string[] => [
  tax.commission_rate_ppm ? percent(tax.commission_rate_ppm) : t('setup.is.off'),
  tax.reverse_charge_countries?.length ? t('setup.is.reverse', { list: tax.reverse_charge_countries.join(', ') }) : '',
];

function reports({ tax }: PresetSettings): string[] {
  const hours = ((tax.utc_offset_minutes ?? 0) / 60).toLocaleString(locale.value, { signDisplay: 'always' });
  return [
    t('setup.is.zone', { hours }),
    t('setup.is.reportable', { scope: scope(tax.seller_report ?? { when: 'never' }) }),
  ];
}

/** A phrase that does not apply is empty. */
export function describeSettings(settings: PresetSettings): Record<(typeof TOPICS)[number], string[]> {
  const { currencies, sellers, returns, tax } = settings;
  const off = [t('setup.is.off')];
  return {
    currencies: [currencies.join(', ') || t('setup.is.any')],
    sellers: sellers ? identity(sellers) : off,
    dispatch: [returns.ship_days ? t('setup.is.dispatch', { days: returns.ship_days }) : t('setup.is.configured')],
    returns: returns.withdrawal_days > 0 ? withdrawal(settings) : off,
    shipping: settings.ships_by_destination ? destinations(settings) : off,
    tax: tax.enabled ? salesTax(settings) : off,
    commission_tax: tax.enabled ? commissionTax(settings) : off,
    reports: reports(settings),
  };
}
