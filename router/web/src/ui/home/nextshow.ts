/** Moves from one live show to another. */
import { neighborShow } from '../../core/home';
import { href } from '../../core/routes';
import { t } from '../../i18n';
import { ask } from '../../net/api';
import { navigate, path } from '../../state/navigation';
import { toast } from '../kit/toast';

/** It replaces the history entry, so that Back leaves the shows in one step. */
export async function goToNeighbor(current: string, step: 1 | -1): Promise<void> {
  const { shows } = await ask('get', '/api/v1/home', {});
  // The user may have left meanwhile.
  if (path.peek() !== href({ page: 'show', id: current })) return;
  const id = neighborShow(shows, current, step);
  if (id) navigate(href({ page: 'show', id }), { replace: true });
  else toast(t('show.onlyLive'));
}
