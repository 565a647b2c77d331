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

/** The button is unmounted when its lot closes, so a request that fails afterwards is reported in a toast. */
export function RemoveBid({ auction }: { auction: Auction }): VNode | null {
  const isRunning = auction.phase === 'live' || auction.phase === 'paused';
  return isRunning ? <RemoveBidButton key={auction.id} auction={auction} /> : null;
}

function RemoveBidButton({ auction }: { auction: Auction }): VNode {
  const action = useAction();
  // Fixed when the dialog opens, so that a newer leader is never affected.
  const [target, setTarget] = useState<string | undefined>(undefined);
  const { leader } = auction;
  return (
    <div>
      <button
        type="button"
        class="button small ghost-danger"
        disabled={action.isBusy || !leader}
        data-testid="remove-bid"
        onClick={() => setTarget(leader ?? undefined)}
      >
        {t('studio.removeBid')}
      </button>
      <ErrorLine problem={action.problem} />
      {target && (
        <Confirm
          danger
          title={t('studio.removeBidTitle', { name: personName(target, undefined) })}
          text={t('studio.removeBidText')}
          yes={t('studio.removeBid')}
          onYes={() => {
            setTarget(undefined);
            action.run(() => banAndRemove(auction, target));
          }}
          onNo={() => setTarget(undefined)}
        >
          {target !== leader && <WarningBanner text={t('studio.removeBidOutbid')} />}
        </Confirm>
      )}
    </div>
  );
}
