/** Bans the leading bidder of a running lot, and removes their bids. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Auction } from '../../core/types';
import { t } from '../../i18n';
import { useAction } from '../../state/action';
import { banAndRemove } from '../carryover';
import { Confirm } from '../kit/dialog';
import { ErrorLine, WarningBanner } from '../kit/states';
import { personName } from '../log';

export function RemoveBid({ auction }: { auction: Auction }): VNode | null {
  const action = useAction();
  // Fixed when the dialog opens, so that a newer leader or lot is never affected.
  const [target, setTarget] = useState<{ lot: string; bidder: string } | undefined>(undefined);
  const { id, leader, phase } = auction;
  if (phase !== 'live' && phase !== 'paused') return null;
  return (
    <div>
      <button
        type="button"
        class="button small ghost-danger"
        disabled={action.isBusy || !leader}
        data-testid="remove-bid"
        onClick={() => setTarget(leader ? { lot: id, bidder: leader } : undefined)}
      >
        {t('studio.removeBid')}
      </button>
      <ErrorLine problem={action.problem} />
      {target?.lot === id && (
        <Confirm
          danger
          title={t('studio.removeBidTitle', { name: personName(target.bidder, undefined) })}
          text={t('studio.removeBidText')}
          yes={t('studio.removeBid')}
          onYes={() => {
            setTarget(undefined);
            action.run(() => banAndRemove(auction, target.bidder));
          }}
          onNo={() => setTarget(undefined)}
        >
          {target.bidder !== leader && <WarningBanner text={t('studio.removeBidOutbid')} />}
        </Confirm>
      )}
    </div>
  );
}
