/** Removes a banned user's messages from every chat. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { removeMessagesEverywhere } from '../../net/removals';
import { useSingleAction } from '../../state/action';
import { confirmAction } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';

export function RemoveMessages({ id }: { id: string }): VNode {
  const { problem, run } = useSingleAction();
  const remove = () =>
    run(async () => {
      await removeMessagesEverywhere(id);
      toast(t('staff.messagesRemoved'));
    });
  const ask = () =>
    confirmAction(
      { title: t('staff.removeMessages'), text: t('staff.removeMessagesText'), yes: t('staff.removeMessagesYes') },
      remove,
    );
  return (
    <div>
      <GuardedButton meaning={id} class="button ghost-danger" data-verb="remove-messages" onClick={ask}>
        {t('staff.removeMessages')}
      </GuardedButton>
      <ErrorLine problem={problem} />
    </div>
  );
}
