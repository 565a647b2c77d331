/** The field for a seller's own lot number. It can be saved alone, which leaves the draft and its reserve untouched. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { type Lot, shownNumber } from '../../../core/show';
import { t } from '../../../i18n';
import { problemOf } from '../../../net/api';
import { labelLot } from '../../../net/studio';
import { useSingleAction } from '../../../state/action';
import type { ShowRoom } from '../../../state/show';
import { ErrorLine } from '../../kit/states';
import { Field } from '../fields';

const LABEL_MAX = 12;

/** `save` resolves to whether the label was accepted. */
export function useLabelField(room: ShowRoom, lot: Lot): { field: VNode; save: () => Promise<boolean> } {
  const [typed, setTyped] = useState<string | undefined>(undefined);
  const [isRefused, setIsRefused] = useState(false);
  const input = useRef<HTMLInputElement>(null);
  const action = useSingleAction();
  const save = async () => {
    if (typed === undefined) return true;
    setIsRefused(false);
    try {
      room.changed(await labelLot(room.id, lot.auction, typed.trim() || null));
      setTyped(undefined);
      return true;
    } catch (caught) {
      if (!['invalid', 'label_taken'].includes(problemOf(caught).code)) throw caught;
      setIsRefused(true);
      input.current?.focus();
      return false;
    }
  };
  const submit = (event: Event) => {
    event.preventDefault();
    action.run(save);
  };
  const field = (
    <form onSubmit={submit} noValidate>
      <Field
        name="label"
        label="studio.label"
        hint="studio.label.hint"
        error={isRefused ? 'studio.label.refused' : undefined}
      >
        {(control) => (
          <div class="field-pair">
            <input
              {...control}
              ref={input}
              type="text"
              autocomplete="off"
              maxLength={LABEL_MAX}
              value={typed ?? shownNumber(lot)}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
            <button type="submit" class="button soft" aria-disabled={typed === undefined}>
              {t('studio.label.save')}
            </button>
          </div>
        )}
      </Field>
      <ErrorLine problem={action.problem} />
    </form>
  );
  return { field, save };
}
