/** The controls of a waiting lot's row in the queue. */
import type { ComponentChildren, VNode } from 'preact';
import type { Lot } from '../../../core/show';
import { t } from '../../../i18n';
import { Plus, Up } from '../../icons';
import { GuardedButton } from '../../kit/guarded';
import type { Reordering } from './reorder';

const KEY_STEPS: Record<string, number> = { ArrowUp: -1, ArrowDown: 1, Home: -Infinity, End: Infinity };

interface LotControlsProps {
  lot: Lot;
  /** The row's position on screen. */
  index: number;
  /** Search results are not in the order of the queue, so they cannot be dragged. */
  isSearching: boolean;
  order: Reordering;
  onEdit: () => void;
  onRequeue: () => void;
  onRun: (() => void) | undefined;
  children: ComponentChildren;
}

export function LotControls({
  lot,
  index,
  isSearching,
  order,
  onEdit,
  onRequeue,
  onRun,
  children,
}: LotControlsProps): VNode {
  const { title } = lot;
  const shortcut = lot.status === 'skipped' ? 'requeue' : 'first';
  return (
    <>
      {!isSearching && (
        <button
          type="button"
          class="grip"
          aria-label={t('studio.lot.move', { title })}
          onPointerDown={(event) => event.button === 0 && order.drag(lot)}
          onKeyDown={(event) => {
            const step = KEY_STEPS[event.key];
            if (step === undefined) return;
            event.preventDefault();
            order.move(lot, index + step, event.currentTarget);
          }}
        />
      )}
      <button type="button" class="queue-lot" title={t('studio.edit')} data-action="edit" onClick={onEdit}>
        {children}
      </button>
      {(shortcut === 'requeue' || order.waiting[0] !== lot) && (
        <GuardedButton
          meaning={`${shortcut} ${index} ${onRun === undefined}`}
          class="icon-button"
          aria-label={t(`studio.lot.${shortcut}`, { title })}
          title={t(`studio.lot.${shortcut}`, { title })}
          data-action={shortcut}
          onClick={(event) => (shortcut === 'first' ? order.move(lot, 0, event.currentTarget) : onRequeue())}
        >
          {shortcut === 'first' ? <Up /> : <Plus />}
        </GuardedButton>
      )}
      {onRun && (
        <button
          type="button"
          class="button small soft"
          aria-label={`${t('studio.lot.run')}: ${title}`}
          data-action="run"
          onClick={onRun}
        >
          {t('studio.lot.run')}
        </button>
      )}
    </>
  );
}
