/** The sheet that edits a waiting lot. It asks before a change discards pre-bids. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Body } from '../../../core/draft';
import { discardedPreBids } from '../../../core/lotedits';
import { type Lot, shownNumber } from '../../../core/show';
import type { Auction } from '../../../core/types';
import { t, tn } from '../../../i18n';
import { changeLot, countPreBids, removeLot } from '../../../net/studio';
import { useSingleAction } from '../../../state/action';
import type { ShowRoom } from '../../../state/show';
import { Confirm } from '../../kit/dialog';
import { ErrorLine } from '../../kit/states';
import { ListingEditor } from '../editors';
import { useLabelField } from './label';

interface Warning {
  change: 'all' | 'some' | 'remove';
  count: number;
  resolve: (isConfirmed: boolean) => void;
}

interface LotEditorProps {
  room: ShowRoom;
  lot: Lot;
  auction: Auction;
  preBids: number;
  onDuplicate: () => void;
  onClose: () => void;
}

export function LotEditor({ room, lot, auction, preBids, onDuplicate, onClose }: LotEditorProps): VNode {
  const [warning, warn] = useState<Warning | undefined>(undefined);
  const action = useSingleAction();
  const label = useLabelField(room, lot);
  const confirm = async (change: Warning['change'] | 'none'): Promise<boolean> => {
    if (change === 'none') return true;
    // Counted now, because a pre-bid may have arrived while the sheet was open.
    const count = (await countPreBids(room.id, { lot: auction.id }))[auction.id];
    if (!count) return true;
    return new Promise<boolean>((resolve) => warn({ change, count, resolve })).finally(() => warn(undefined));
  };
  const remove = async () => {
    if (!(await confirm('remove'))) return;
    room.changed(await removeLot(room.id, auction.id));
    onClose();
  };
  const toggle = lot.status === 'skipped' ? 'requeue' : 'skip';
  const skip = async () => {
    room.changed(await changeLot(room.id, auction.id, toggle));
    onClose();
  };
  return (
    <>
      <ListingEditor
        auction={auction}
        title={t('show.lot', { n: shownNumber(lot) })}
        confirm={async (body: Body) => (await confirm(discardedPreBids(auction, body))) && label.save()}
        onSaved={() => undefined}
        onClose={onClose}
      >
        <div class="lever-row">
          <button type="button" class="button small soft" data-action={toggle} onClick={() => action.run(skip)}>
            {t(`studio.bulk.${toggle}`)}
          </button>
          <button type="button" class="button small soft" data-action="duplicate" onClick={onDuplicate}>
            {t('prepare.duplicate')}
          </button>
          <button
            type="button"
            class="button small ghost-danger"
            data-action="remove"
            onClick={() => action.run(remove)}
          >
            {t('studio.lot.remove')}
          </button>
        </div>
        <ErrorLine problem={action.problem} />
        {preBids > 0 && <p class="banner warn">{`${tn('studio.preBids', preBids)}. ${t('prepare.preBidsNote')}`}</p>}
        {label.field}
      </ListingEditor>
      {warning && (
        <Confirm
          danger
          title={tn('studio.preBids.title', warning.count)}
          text={t(`studio.preBids.${warning.change}`)}
          yes={t(warning.change === 'remove' ? 'studio.lot.remove' : 'studio.preBids.save')}
          onYes={() => warning.resolve(true)}
          onNo={() => warning.resolve(false)}
        />
      )}
    </>
  );
}
