/** The fields of a legal identity, and the conversion of its forms to requests. */
import { parseMoney, plainMoney } from './money';
import type { components } from './openapi';

type Schemas = components['schemas'];
export type LegalDetails = Schemas['LegalDetails'];
export type LegalIdentity = Schemas['LegalIdentity'];
export type SaleIdentity = Schemas['SaleIdentity'];
export type SellerKind = Schemas['SellerCapacity'];
export type IdentityRules = Schemas['SellerIdentityRules'];
export type IdentityTrigger = Schemas['IdentityTrigger'];
type Revenue = Schemas['RevenueThreshold'];

export const SELLER_KINDS = ['private', 'trader'] as const;
export const DETAIL_FIELDS = [
  'legal_name',
  'representative',
  'country',
  'address',
  'phone',
  'email',
  'register_number',
  'permit_number',
  'vat_number',
] as const;
export const PRIVATE_FIELDS = ['tax_number', 'tax_country', 'birth_date', 'bank_account'] as const;
export const ALL_FIELDS = [...DETAIL_FIELDS, ...PRIVATE_FIELDS] as const;
export type IdentityField = (typeof ALL_FIELDS)[number];
export type IdentityValues = Partial<Record<IdentityField, string>>;

const TRADER_ONLY = new Set<IdentityField>(['representative', 'register_number', 'permit_number', 'vat_number']);

export const canHave = (kind: SellerKind, field: IdentityField): boolean =>
  kind === 'trader' || !TRADER_ONLY.has(field);
/** Whether no rule decides on the field. The tax country goes with the tax number. */
export const isFixed = (field: IdentityField): boolean => field === 'legal_name' || field.endsWith('country');

export const valuesOf = (identity: LegalIdentity): IdentityValues => ({ ...identity, ...identity.details });

/** The fields of a seller's form. It asks for no sensitive data that the site does not require. */
export function askedFields(kind: SellerKind, rules: IdentityRules): IdentityField[] {
  const required = rules[`${kind}_fields`];
  return [
    ...DETAIL_FIELDS.filter((field) => kind === 'trader' || isFixed(field) || required.includes(field)),
    ...PRIVATE_FIELDS.filter(
      (field) =>
        required.includes(field === 'tax_country' ? 'tax_number' : field) ||
        // A sole trader is a person too.
        (field === 'birth_date' && rules.private_fields.includes(field)),
    ),
  ];
}

const pick = (values: IdentityValues, fields: readonly IdentityField[]): IdentityValues =>
  Object.fromEntries(fields.map((field) => [field, values[field]?.trim() ?? '']));

export const toDetails = (values: IdentityValues): LegalDetails => ({
  legal_name: '',
  country: '',
  ...pick(values, DETAIL_FIELDS),
});

/** Drops the values that the form does not show. */
export function toIdentity(kind: SellerKind, values: IdentityValues, rules: IdentityRules): LegalIdentity {
  const shown = pick(values, askedFields(kind, rules));
  return { kind, details: toDetails(shown), ...pick(shown, PRIVATE_FIELDS) };
}

export const formatRevenue = (revenue: readonly Revenue[]): string =>
  revenue.map(({ currency, amount }) => `${currency} ${plainMoney(amount, currency)}`).join('; ');

/** Reads `USD 5,000; EUR 2000`. `undefined` if it is invalid. */
export function parseRevenue(text: string): Revenue[] | undefined {
  const revenue: Revenue[] = [];
  for (const part of text.split(';').filter((one) => one.trim())) {
    const [, currency, digits] = /^([A-Z]{3})\s*(\d.*)$/.exec(part.trim().toUpperCase()) ?? [];
    if (!currency || !digits) return undefined;
    const parsed = parseMoney(digits, currency);
    if (!parsed.ok) return undefined;
    revenue.push({ currency, amount: parsed.minor });
  }
  return revenue;
}
