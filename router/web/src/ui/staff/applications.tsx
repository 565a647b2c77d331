/** The applications to sell that have one status. */
import type { VNode } from 'preact';
import { t, when } from '../../i18n';
import { isOperator } from '../../net/session';
import { type ApprovalStatus, decideApplication, listApplications } from '../../net/site';
import { usePaged } from '../../state/paged';
import { useSite } from '../../state/site';
import { Person } from '../icons';
import { userName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { Decision } from './decision';
import { UserLink } from './userlink';
import '../../styles/site.css';

const APPROVALS = { pending: undefined, approved: true, rejected: false };

export function Applications({ status }: { status: ApprovalStatus }): VNode {
  const list = usePaged((cursor) => listApplications(status, cursor));
  const { selling } = useSite();
  const decide = async (user: string, isApproved: boolean, note: string): Promise<void> => {
    const { name } = await decideApplication(user, isApproved, note);
    toast(t(isApproved ? 'sellers.didApprove' : 'sellers.didReject', { name: userName(user, name) }));
    list.update((items) => items.filter((one) => one.user !== user));
  };
  return (
    <>
      {selling === 'open' && <p class="banner">{t('sellers.open')}</p>}
      {list.items?.map(({ user, name, message, note, changed_ms: changedMs }, index) => (
        <article key={user} class="panel stack" aria-label={userName(user, name)} data-applicant={user}>
          <div class="panel-head">
            <h3 class="case-title">
              <UserLink id={user} name={name} />
            </h3>
            <span class="hint">{when(changedMs)}</span>
          </div>
          {message && <p class="case-reports site-message">{message}</p>}
          {note && <p class="hint site-message">{t('sellers.noted', { note })}</p>}
          {isOperator.value && (
            <Decision
              index={index}
              isApproved={APPROVALS[status]}
              approveLabel={t('sellers.approve')}
              onDecide={(isApproved, text) => decide(user, isApproved, text)}
            />
          )}
        </article>
      ))}
      <PageEnd list={list} empty={<EmptyState icon={<Person />} title={t(`sellers.none.${status}`)} />} />
    </>
  );
}
