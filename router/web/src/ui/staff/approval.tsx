/** Approves a seller from their account's panel, which does not show their application. */
import type { Account } from '../../core/types';
import { t } from '../../i18n';
import { type Etag, isOutdatedWrite } from '../../net/precondition';
import { decideApplication, findApplication, type SellerApplication } from '../../net/site';
import type { Action } from '../../state/action';
import { confirmAction } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import '../../styles/site.css';

const NO_APPLICATION = 'none';

/** An application or a refusal is shown first, and the approval then applies only to that version. */
export function approveSeller({ id, name }: Account, run: Action['run']): void {
  const ask = ({ status, message, note, etag }: SellerApplication, hasChanged: boolean): void => {
    const text = t(status === 'pending' ? 'sellers.hasApplied' : 'sellers.wasRejected', { name });
    const children = (
      <>
        {message && <p class="site-message">{message}</p>}
        {note && <p class="site-message">{t('sellers.noted', { note })}</p>}
        {hasChanged && <ErrorLine text={t('ui.outdated')} />}
      </>
    );
    confirmAction({ title: t('sellers.direct'), text, yes: t('sellers.approve'), danger: false, children }, () =>
      run(() => send(etag)),
    );
  };
  const send = async (etag: Etag): Promise<void> => {
    try {
      await decideApplication(id, true, '', etag);
    } catch (caught) {
      const current = isOutdatedWrite(caught) ? await findApplication(id) : undefined;
      if (!current) throw caught;
      if (current.status !== 'approved') return ask(current, etag !== NO_APPLICATION);
    }
    toast(t('sellers.didApprove', { name }));
  };
  run(() => send(NO_APPLICATION));
}
