/** Bans the leading bidder of a running lot, and removes their bids. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Auction } from '../../core/types';
import { t } from '../../i18n';
import { letIn as setBidderStatus, problemOf, removeBids } from '../../net/api';
import { useAction } from '../../state/action';
import { changeInAllRooms } from '../carryover';
import { Confirm } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { personName } from '../log';

/** Tries the removal first, because a seller cannot ban a user whom staff have already banned. */
async function banAndRemove({ id, seller }: Auction, bidder: string): Promise<void> {
  try {
    await removeBids(id, bidder);
  } catch (caught) {
    if (problemOf(caught).code !== 'wrong_phase') throw caught;
    await setBidderStatus(id, bidder, { status: 'barred' });
    await removeBids(id, bidder);
  }
  await changeInAllRooms(seller, { list: 'barred', value: bidder, listed: true }, 'seller');
}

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
        />
      )}
    </div>
  );
}
