/** The actions on the lots that are selected in the queue. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Lot, Show } from '../../../core/show';
import { t, tn } from '../../../i18n';
import { changeLot, removeLots, sumPreBids } from '../../../net/studio';
import { useAction } from '../../../state/action';
import { withinRateLimit } from '../../../state/addlots';
import type { ShowRoom } from '../../../state/show';
import { Confirm } from '../../kit/dialog';
import { ErrorLine } from '../../kit/states';
import { BulkEditDialog } from './bulkedit';
import { orderError, saveOrder } from './reorder';

interface BulkActionsProps {
  room: ShowRoom;
  show: Show;
  lots: Lot[];
  onDone: () => void;
}

export function BulkActions({ room, show, lots, onDone }: BulkActionsProps): VNode {
  const action = useAction();
  const [open, setOpen] = useState<{ dialog: 'edit' | 'remove'; preBids: number } | undefined>(undefined);
  const ids = lots.map(({ auction }) => auction);
  const toggle = lots.length > 0 && lots.every(({ status }) => status === 'skipped') ? 'requeue' : 'skip';
  const ask = async (dialog: 'edit' | 'remove') => setOpen({ dialog, preBids: await sumPreBids(room.id, ids) });
  const close = () => setOpen(undefined);
  const moveToTop = () => saveOrder(room, show, ids);
  const remove = async () => room.changed(await removeLots(room.id, ids));
  const skip = async () => {
    for (const id of ids) room.changed(await withinRateLimit(() => changeLot(room.id, id, toggle)));
  };
  const buttons = [
    ['edit', () => ask('edit')],
    ['first', () => moveToTop().then(onDone)],
    [toggle, () => skip().then(onDone)],
    ['remove', () => ask('remove')],
  ] as const;
  return (
    <div class="queue-bulk">
      <div class="lever-row">
        {buttons.map(([name, request]) => (
          <button
            key={name}
            type="button"
            class="button small soft"
            disabled={lots.length === 0}
            aria-disabled={action.isBusy}
            data-bulk={name}
            onClick={() => action.isBusy || action.run(request)}
          >
            {t(`studio.bulk.${name}`)}
          </button>
        ))}
      </div>
      {!open && <ErrorLine text={orderError(action)} />}
      {open?.dialog === 'edit' && (
        <BulkEditDialog show={show.id} lots={lots} preBids={open.preBids} onDone={onDone} onClose={close} />
      )}
      {open?.dialog === 'remove' && (
        <Confirm
          danger
          title={tn('studio.bulk.removeTitle', lots.length)}
          text={t('studio.bulk.removeText')}
          yes={t('studio.lot.remove')}
          onYes={() => action.run(() => remove().then(onDone))}
          onNo={close}
        >
          {open.preBids > 0 && (
            <p class="banner warn">{`${tn('studio.preBids', open.preBids)}. ${t('studio.preBids.remove')}`}</p>
          )}
          <ErrorLine problem={action.problem} />
        </Confirm>
      )}
    </div>
  );
}
