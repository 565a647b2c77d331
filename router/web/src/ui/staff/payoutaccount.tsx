/** A seller's payout account for operators and auditors, and an operator's reset of it. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { getSellerPayoutAccount, resetPayoutAccount } from '../../net/payments';
import { isOperator } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { Confirm } from '../kit/dialog';
import { submitted } from '../kit/forms';
import { ErrorLine } from '../kit/states';

/** Each read asks the card processor, which limits the number of reads. */
const POLL_MS = 600_000;

/** Renders nothing for a user without a payout account. */
export function StaffPayoutAccount({ id }: { id: string }): VNode | null {
  const { data: found, setData: setFound } = usePolling(POLL_MS, (signal) => getSellerPayoutAccount(id, signal), [id]);
  const [reason, setReason] = useState<string>();
  const { problem, run } = useSingleAction();
  if (!found?.account) return null;
  const { account, status } = found;
  const reset = (why: string) => {
    setReason(undefined);
    run(async () => {
      await resetPayoutAccount(id, account, why);
      setFound({ status: 'none' });
    });
  };
  return (
    <div class="stack" data-testid="staff-payout-account" data-status={status}>
      <p>
        {t('payouts.title')}: <code>{account}</code> · {t(`payouts.status.${status}`)}
      </p>
      {isOperator.value && (
        <form class="row" onSubmit={(event) => setReason(submitted(event)('reason'))}>
          <input
            name="reason"
            required
            maxLength={200}
            aria-label={t('payouts.resetReason')}
            placeholder={t('payouts.resetReason')}
          />
          <button type="submit" class="button soft" data-verb="reset-payout-account">
            {t('payouts.reset')}
          </button>
        </form>
      )}
      <ErrorLine problem={problem} />
      {reason !== undefined && (
        <Confirm
          title={t('payouts.resetTitle')}
          text={t('payouts.resetText')}
          yes={t('payouts.reset')}
          danger
          onYes={() => reset(reason)}
          onNo={() => setReason(undefined)}
        />
      )}
    </div>
  );
}
