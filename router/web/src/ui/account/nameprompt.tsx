/** Asks a new account for its display name. It opens no dialog by itself, because the user may have come to bid. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t } from '../../i18n';
import { renameMe } from '../../net/account';
import { renew, users } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { confirmName } from '../../state/newaccount';
import { Dialog } from '../kit/dialog';
import { submitted } from '../kit/forms';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import '../../styles/nameprompt.css';

export function NamePrompt(): VNode {
  const [isEditing, setEditing] = useState(false);
  const name = users.bidder.value?.name ?? '';
  return (
    <section class="name-prompt" aria-label={t('namePrompt.title')} data-testid="name-prompt">
      <p>{t('namePrompt.text', { name })}</p>
      <button type="button" class="link" data-testid="name-pick" onClick={() => setEditing(true)}>
        {t('namePrompt.pick')}
      </button>
      <button type="button" class="link" data-testid="name-keep" onClick={confirmName}>
        {t('namePrompt.keep')}
      </button>
      {isEditing && <NameDialog name={name} onClose={() => setEditing(false)} />}
    </section>
  );
}

function NameDialog({ name, onClose }: { name: string; onClose: () => void }): VNode {
  const { isBusy, error, run } = useSingleAction();
  const submit = (event: Event): void => {
    const value = submitted(event);
    run(async () => {
      await renameMe(value('name'));
      // Chat takes the name from the token.
      await renew(true);
      confirmName();
      toast(t('ui.saved'));
    });
  };
  return (
    <Dialog title={t('namePrompt.title')} onClose={onClose} testId="name-dialog">
      <form data-transient class="stack" onSubmit={submit}>
        <label class="field">
          {t('signin.name')}
          <input name="name" autocomplete="nickname" required maxLength={40} defaultValue={name} />
        </label>
        <ErrorLine text={error} />
        <button type="submit" class="button" aria-disabled={isBusy}>
          {t('ui.save')}
        </button>
      </form>
    </Dialog>
  );
}
