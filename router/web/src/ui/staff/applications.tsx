/** The applications to sell that have one status. */
import type { VNode } from 'preact';
import { t, when } from '../../i18n';
import { isOperator } from '../../net/session';
import { type ApprovalStatus, decideApplication, listApplications, type SellerApplication } from '../../net/site';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePaged } from '../../state/paged';
import { useSite } from '../../state/site';
import { Person } from '../icons';
import { userName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { Decision } from './decision';
import { useCurrentQueue } from './queues';
import { UserLink } from './userlink';
import '../../styles/site.css';

const APPROVALS = { pending: undefined, approved: true, rejected: false };

const factsOf = ({ message, note }: SellerApplication): Facts => ({
  [t('sellers.message')]: message,
  [t('sellers.note')]: note,
});

export function Applications({ status }: { status: ApprovalStatus }): VNode {
  const list = usePaged((cursor) => listApplications(status, cursor));
  const { selling } = useSite();
  useCurrentQueue(status === 'pending' ? 'sellers' : status, list, ({ user }) => user);
  const decide = async (shown: SellerApplication, isApproved: boolean, note: string): Promise<void> => {
    const { user, etag } = shown;
    const refresh = async () => (await list.refresh()).find((one) => one.user === user);
    const { name } = await decideApplication(user, isApproved, note, etag).catch(
      explainOutdated(shown, refresh, factsOf),
    );
    toast(t(isApproved ? 'sellers.didApprove' : 'sellers.didReject', { name: userName(user, name) }));
    list.update((items) => items.filter((one) => one.user !== user));
  };
  return (
    <>
      {selling === 'open' && <p class="banner">{t('sellers.open')}</p>}
      {list.items?.map((application, index) => {
        const { user, name, message, note, changed_ms: changedMs } = application;
        return (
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
                onDecide={(isApproved, text) => decide(application, isApproved, text)}
              />
            )}
          </article>
        );
      })}
      <PageEnd list={list} empty={<EmptyState icon={<Person />} title={t(`sellers.none.${status}`)} />} />
    </>
  );
}
