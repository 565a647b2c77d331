/** The inputs of a legal identity, which sellers and the operator share. */
import type { VNode } from 'preact';
import { ALL_FIELDS, type IdentityField, type IdentityValues, isFixed } from '../../core/identity';
import type { Problem } from '../../core/types';
import { t } from '../../i18n';
import { byKey } from '../kit/controls';
import { CountrySelect } from '../orders/address';
import '../../styles/identity.css';
import '../../styles/site.css';

const INPUT_TYPES: Partial<Record<IdentityField, 'tel' | 'email' | 'date'>> = {
  phone: 'tel',
  email: 'email',
  birth_date: 'date',
};

interface IdentityInputsProps {
  fields: readonly IdentityField[];
  /** Absent for the operator, whose market decides what is needed. No field is then labeled optional. */
  required?: readonly string[];
  values: IdentityValues;
  onChange: (changed: IdentityValues) => void;
}

export const identityLabels = (): Record<IdentityField, string> =>
  byKey(ALL_FIELDS, (field) => t(`identity.field.${field}`));

/** The text for a number whose format or check digit is wrong. */
export const identityError = (problem: Problem | undefined): string | undefined =>
  problem?.field?.endsWith('_number') && problem.limit == null ? t('identity.badNumber') : undefined;

export function IdentityInputs({ fields, required, values, onChange }: IdentityInputsProps): VNode {
  return (
    <div class="site-fields identity-fields">
      {fields.map((field) => {
        const id = `identity-${field}`;
        const isRequired = isFixed(field) || Boolean(required?.includes(field));
        const label = t(`identity.field.${field}`);
        const set = (value: string): void => onChange({ [field]: value });
        return (
          <div key={field} class="field">
            <label for={id}>{isRequired || !required ? label : t('identity.optional', { label })}</label>
            {field.endsWith('country') ? (
              <CountrySelect id={id} name={field} value={values[field] ?? ''} onChange={set} />
            ) : (
              <input
                id={id}
                name={field}
                // Preact's types tie each input type to its roles, and reject a union.
                type={(INPUT_TYPES[field] ?? 'text') as 'text'}
                required={isRequired}
                maxLength={200}
                autocomplete="off"
                spellcheck={false}
                value={values[field] ?? ''}
                onInput={(event) => set(event.currentTarget.value)}
              />
            )}
          </div>
        );
      })}
    </div>
  );
}
