/** The activity inbox, and an account's notification settings. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { arriving, hasAccount, users } from '../net/session';
import { openSignIn, useTitle } from '../state/chrome';
import { Bell } from '../ui/icons';
import { EmailPanels } from '../ui/inbox/email';
import { ActivityList } from '../ui/inbox/list';
import { EmptyState } from '../ui/kit/states';
import { currentTab, Tabs } from '../ui/kit/tabs';
import { Ways } from '../ui/signin';
import '../styles/inbox.css';

const TABS = ['all', 'email'] as const;

export default function Activity(): VNode {
  useTitle(t('inbox.title'));
  return (
    <div class="narrow-page stack">
      <h1 tabIndex={-1}>{t('inbox.title')}</h1>
      <Tabs tabs={TABS} current={currentTab(TABS)} label={t('inbox.title')} name={(tab) => t(`inbox.tab.${tab}`)} />
      {!arriving.value && <TabContent key={`${users.bidder.value?.id} ${users.seller.value?.id}`} />}
    </div>
  );
}

function TabContent(): VNode {
  if (currentTab(TABS) === 'email') {
    if (hasAccount.value) return <EmailPanels />;
    return (
      <EmptyState icon={<Bell />} title={t('signin.needed')} text={t('email.signIn')}>
        <Ways required />
      </EmptyState>
    );
  }
  if (users.bidder.value ?? users.seller.value) return <ActivityList />;
  return (
    <EmptyState icon={<Bell />} title={t('signin.needed')} text={t('inbox.emptyText')}>
      <button type="button" class="button" onClick={() => openSignIn()}>
        {t('signin.title')}
      </button>
    </EmptyState>
  );
}
