/** The sheet that edits a waiting lot. It asks before a change discards pre-bids. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Body, OwnAuction } from '../../../core/draft';
import { discardedPreBids } from '../../../core/lotedits';
import { type Lot, type Show, shownNumber } from '../../../core/show';
import { t, tn } from '../../../i18n';
import { changeLot, countPreBids, removeLot } from '../../../net/studio';
import { useSingleAction } from '../../../state/action';
import type { ShowRoom } from '../../../state/show';
import { Confirm, confirmDiscard } from '../../kit/dialog';
import { ErrorLine, WarningBanner } from '../../kit/states';
import { ListingEditor } from '../editors';
import { useLabelField } from './label';

const CONFIRM_LABELS = {
  all: 'studio.preBids.save',
  some: 'studio.preBids.save',
  remove: 'studio.lot.remove',
  photos: 'goods.add',
} as const;

interface Warning {
  change: 'all' | 'some' | 'remove' | 'photos';
  count: number;
  resolve: (isConfirmed: boolean) => void;
}

interface LotEditorProps {
  room: ShowRoom;
  show: Show;
  lot: Lot;
  isWaiting: boolean;
  auction: OwnAuction;
  preBids: number;
  onDuplicate: () => void;
  onClose: () => void;
}

/** For a button that closes the sheet without saving it. */
const leave = ({ currentTarget }: { currentTarget: Element }, proceed: () => void): void =>
  confirmDiscard(proceed, currentTarget.closest('dialog') ?? undefined);

export function LotEditor(props: LotEditorProps): VNode {
  const { room, show, lot, isWaiting, auction, preBids, onDuplicate, onClose } = props;
  const [warning, warn] = useState<Warning | undefined>(undefined);
  const action = useSingleAction();
  const label = useLabelField(room, show, lot);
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
  const beforeSave = async (shown: OwnAuction, body: Body, save: () => void) => {
    if (await confirm(discardedPreBids(shown, body))) label.save(save);
  };
  return (
    <>
      <ListingEditor
        auction={auction}
        title={t('show.lot', { n: shownNumber(lot) })}
        beforeSave={beforeSave}
        confirmAddingMedia={() => confirm('photos')}
        onClose={onClose}
      >
        {!isWaiting && <WarningBanner text={t('studio.lot.left')} />}
        <div class="lever-row">
          <button
            type="button"
            class="button small soft"
            data-action={toggle}
            onClick={(event) => leave(event, () => action.run(skip))}
          >
            {t(`studio.bulk.${toggle}`)}
          </button>
          <button
            type="button"
            class="button small soft"
            data-action="duplicate"
            onClick={(event) => leave(event, onDuplicate)}
          >
            {t('prepare.duplicate')}
          </button>
          <button
            type="button"
            class="button small ghost-danger"
            data-action="remove"
            onClick={(event) => leave(event, () => action.run(remove))}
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
          yes={t(CONFIRM_LABELS[warning.change])}
          onYes={() => warning.resolve(true)}
          onNo={() => warning.resolve(false)}
        />
      )}
    </>
  );
}
