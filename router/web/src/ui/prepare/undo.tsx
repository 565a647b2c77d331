/** Offers to undo the latest import, until the seller dismisses the offer. */
import type { VNode } from 'preact';
import type { Show } from '../../core/show';
import { t, tn } from '../../i18n';
import { sumPreBids } from '../../net/studio';
import { useSingleAction } from '../../state/action';
import { rememberImport, undoableLots, undoImport } from '../../state/lastimport';
import type { ShowRoom } from '../../state/show';
import { confirmAction } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';

export function UndoImport({ room, show }: { room: ShowRoom; show: Show }): VNode | null {
  const { run, isBusy, error } = useSingleAction();
  const lots = undoableLots(show);
  if (lots.length === 0) return null;
  const undo = (): void =>
    run(async () => {
      await undoImport(room, lots);
      toast(tn('import.undone', lots.length));
    });
  const ask = (): void =>
    run(async () => {
      const preBids = await sumPreBids(show.id, lots);
      const text = [t('import.undoText'), preBids > 0 && tn('import.undoPreBids', preBids)].filter(Boolean).join(' ');
      confirmAction({ title: tn('import.undoTitle', lots.length), text, yes: t('import.undo') }, undo);
    });
  return (
    <>
      <div class="banner import-undo">
        <b>{tn('import.done', lots.length)}</b>
        <GuardedButton class="link" aria-disabled={isBusy} data-testid="import-undo" onClick={ask}>
          {t('import.undo')}
        </GuardedButton>
        <button type="button" class="link" onClick={() => rememberImport(show.id, [])}>
          {t('ui.close')}
        </button>
      </div>
      <ErrorLine text={error} />
    </>
  );
}
