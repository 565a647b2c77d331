/** An operator's decision on a seller's application or identity, with a note to the seller. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { useSingleAction } from '../../state/action';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';

interface DecisionProps {
  /** The row's position in its list. When it changes, the buttons have moved. */
  index: number;
  /** `undefined` while nobody has decided. */
  isApproved: boolean | undefined;
  approveLabel: string;
  onDecide: (isApproved: boolean, note: string) => Promise<void>;
}

export function Decision({ index, isApproved, approveLabel, onDecide }: DecisionProps): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [note, setNote] = useState('');
  const decide = (approves: boolean): void =>
    run(async () => {
      await onDecide(approves, note.trim());
      // A row that stays would otherwise count as unsaved.
      setNote('');
    });
  return (
    <div class="staff-form">
      <input
        name="note"
        maxLength={500}
        aria-label={t('sellers.note')}
        placeholder={t('sellers.note')}
        value={note}
        onInput={(event) => setNote(event.currentTarget.value)}
      />
      {isApproved !== false && (
        <GuardedButton meaning={index} class="button soft" aria-disabled={isBusy} onClick={() => decide(false)}>
          {t(isApproved ? 'sellers.revoke' : 'sellers.reject')}
        </GuardedButton>
      )}
      {!isApproved && (
        <GuardedButton meaning={index} class="button" aria-disabled={isBusy} onClick={() => decide(true)}>
          {approveLabel}
        </GuardedButton>
      )}
      <ErrorLine problem={problem} />
    </div>
  );
}
