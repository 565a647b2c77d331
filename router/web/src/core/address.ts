/** Shipping addresses: the fields that each country needs, and how an address is written on a label. */
import type { ShippingAddress } from './order';

/** ISO 3166-1 alpha-2. */
export const COUNTRIES =
  `AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW
CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT JE JM
JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ
OM PA PE PF PG PH PK PL PM PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA
UG UM US UY UZ VA VC VE VG VI VN VU WF WS YE YT ZA ZM ZW`.split(/\s/);

export type AddressField = Exclude<keyof ShippingAddress, 'country'>;

const HOME_COUNTRY: Record<string, string> = { KRW: 'KR', JPY: 'JP', GBP: 'GB' };

/** An empty address in the most likely country: that of the currency, or else of the browser's language tag. */
export function blankAddress(language: string, currency = ''): ShippingAddress {
  const country = HOME_COUNTRY[currency] ?? /-([A-Z]{2})$/.exec(language)?.[1] ?? (language === 'ko' ? 'KR' : 'US');
  return { name: '', phone: '', line1: '', country };
}

/** The form's fields, in the order that people in the country write them. */
export function addressFields(country: string): AddressField[] {
  return country === 'KR'
    ? ['name', 'phone', 'postal_code', 'line1', 'line2', 'note']
    : ['name', 'phone', 'line1', 'line2', 'city', 'region', 'postal_code', 'note'];
}

/** The fields that are always required. The server knows each country's other rules. */
export function missingFields(address: ShippingAddress): AddressField[] {
  return (['name', 'phone', 'line1'] as const).filter((field) => !address[field]?.trim());
}

/** Trims the fields, and drops those that are blank or that the country's form does not show. */
export function cleanAddress(address: ShippingAddress): ShippingAddress {
  const entries = addressFields(address.country)
    .map((field) => [field, address[field]?.trim()])
    .filter(([, value]) => value);
  return { ...Object.fromEntries(entries), country: address.country };
}

/** The street and locality lines, without the recipient and the country. */
export function addressLines({ country, line1, line2, city, region, postal_code }: ShippingAddress): string[] {
  const locality = [city, [region, postal_code].filter(Boolean).join(' ')].filter(Boolean).join(', ');
  const lines = country === 'KR' ? [`(${postal_code}) ${line1}`, line2] : [line1, line2, locality];
  return lines.filter((line): line is string => Boolean(line));
}

/** The form's field at the path that a refusal names, if any. */
export const refusedField = ({ country }: ShippingAddress, path: string | null | undefined): AddressField | undefined =>
  addressFields(country).find((name) => path === `address.${name}`);
