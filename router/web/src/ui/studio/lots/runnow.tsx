/** Starts a lot ahead of the queue. It asks first, because a start cannot be undone and a list invites stray taps. */
import type { VNode } from 'preact';
import type { Lot } from '../../../core/show';
import { t } from '../../../i18n';
import { startLot } from '../../../net/studio';
import { useSingleAction } from '../../../state/action';
import { closeSheet, sheetValue } from '../../../state/sheets';
import type { ShowRoom } from '../../../state/show';
import { Confirm } from '../../kit/dialog';
import { termsLine } from '../desk';
import { ErrorBanner } from '../fields';
import { LotSummary } from './summary';

export function RunNowDialog({ room, lot, onClose }: { room: ShowRoom; lot: Lot; onClose: () => void }): VNode {
  const action = useSingleAction();
  const start = async () => {
    room.changed(await startLot(room.id, lot.auction));
    onClose();
    // On a phone, the queue covers the running lot's controls.
    if (sheetValue('panel') !== null) closeSheet();
  };
  return (
    <Confirm
      title={t('studio.lot.runTitle', { n: lot.number ?? '' })}
      yes={t('studio.lot.run')}
      onYes={() => action.run(start)}
      onNo={onClose}
    >
      <div class="queue-lot">
        <LotSummary lot={lot}>{termsLine(lot)}</LotSummary>
      </div>
      {room.show.value?.stream == null && (
        <p class="banner warn" data-testid="no-video">
          {t('studio.noVideo.text', { title: lot.title })}
        </p>
      )}
      <ErrorBanner text={action.error} />
    </Confirm>
  );
}
