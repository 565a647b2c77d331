/** The inputs of a legal identity, which sellers and the operator share. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { type IdentityField, type IdentityValues, isFixed } from '../../core/identity';
import type { Problem } from '../../core/types';
import { t } from '../../i18n';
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
  problem: Problem | undefined;
  onChange: (values: IdentityValues) => void;
}

export function IdentityInputs({ fields, required, values, problem, onChange }: IdentityInputsProps): VNode {
  const refused = problem?.field;
  useEffect(() => document.getElementById(`identity-${refused}`)?.focus(), [problem]);
  return (
    <div class="site-fields identity-fields">
      {fields.map((field) => {
        const id = `identity-${field}`;
        const isRequired = isFixed(field) || Boolean(required?.includes(field));
        const label = t(`identity.field.${field}`);
        const set = (value: string): void => onChange({ ...values, [field]: value });
        return (
          <div key={field} class="field">
            <label for={id}>{isRequired || !required ? label : t('identity.optional', { label })}</label>
            {field.endsWith('country') ? (
              <CountrySelect id={id} value={values[field] ?? ''} onChange={set} />
            ) : (
              <input
                id={id}
                // Preact's types tie each input type to its roles, and reject a union.
                type={(INPUT_TYPES[field] ?? 'text') as 'text'}
                required={isRequired}
                maxLength={200}
                autocomplete="off"
                spellcheck={false}
                aria-invalid={field === refused}
                aria-describedby={field === refused ? `${id}-error` : undefined}
                value={values[field] ?? ''}
                onInput={(event) => set(event.currentTarget.value)}
              />
            )}
            {field === refused && (
              <p class="field-error" id={`${id}-error`} role="alert">
                {t(field.endsWith('_number') ? 'identity.badNumber' : 'identity.badValue')}
              </p>
            )}
          </div>
        );
      })}
    </div>
  );
}
