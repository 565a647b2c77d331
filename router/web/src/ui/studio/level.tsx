/** The field in which a seller chooses who may bid. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { BidderLevel } from '../../core/bidders';
import { t } from '../../i18n';
import { listBidderLevels } from '../../net/bidders';
import { Field } from './fields';

const RETRY_MS = 2_000;

const offered = signal<BidderLevel[]>([]);

/** The site's levels, read again for each form. Empty until they have first loaded. */
export function useOfferedLevels(): BidderLevel[] {
  useEffect(() => {
    let [timer, isMounted] = [0, true];
    const load = () =>
      void listBidderLevels().then(
        (levels) => (offered.value = levels),
        () => {
          if (isMounted) timer = window.setTimeout(load, RETRY_MS);
        },
      );
    load();
    return () => {
      isMounted = false;
      window.clearTimeout(timer);
    };
  }, []);
  return offered.value;
}

interface LevelFieldProps {
  options: BidderLevel[];
  level: BidderLevel | undefined;
  onChange: (level: BidderLevel) => void;
}

export function LevelField({ options, level, onChange }: LevelFieldProps): VNode {
  return (
    <Field name="bidder_level" label="level.label" hint={`level.hint.${level ?? 'account'}`}>
      {(control) => (
        <select
          {...control}
          value={level}
          disabled={level === undefined}
          onChange={(event) => onChange(event.currentTarget.value as BidderLevel)}
        >
          {options.map((option) => (
            <option key={option} value={option}>
              {t(`level.${option}`)}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}
