/** The staff page. Operators can change everything, auditors can only read, and moderators handle reports. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { t, withStrings } from '../i18n';
import { hasAccount, isModerator, isOperator, oversees } from '../net/session';
import { badgeText } from '../state/badges';
import { site } from '../state/branding';
import { useTitle } from '../state/chrome';
import { usePaymentSetup } from '../state/payments';
import { Server, Shield } from '../ui/icons';
import { lazy } from '../ui/kit/lazy';
import { EmptyState } from '../ui/kit/states';
import { currentTab, namedTab, Tabs } from '../ui/kit/tabs';
import { opensOnSetup } from '../ui/setup/landing';
import { Ways } from '../ui/signin';
import { queueLength, USER_LISTS } from '../ui/staff/queues';
import { Reports } from '../ui/staff/reports';
import '../styles/staff.css';

const Disputes = lazy(async () => (await import('../ui/staff/disputes')).Disputes);
const Users = lazy(async () => (await import('../ui/staff/users')).Users);
const Auctions = lazy(async () => (await import('../ui/staff/auctions')).Auctions);
const Work = lazy(async () => (await import('../ui/work')).Work);
const AuditLog = lazy(async () => (await withStrings(import('../ui/staff/records'), 'audit', 'cluster')).AuditLog);
const Orders = lazy(async () => (await withStrings(import('../ui/staff/sales'), 'orders')).SalesTab);
const Books = lazy(async () => (await withStrings(import('../ui/staff/books'), 'orders', 'books')).BooksTab);
const Payouts = lazy(async () => (await import('../ui/bank/files')).BankFilesTab);
const Tax = lazy(async () => (await withStrings(import('../ui/tax/staff'), 'orders', 'books', 'identity', 'tax')).TaxTab);
const Site = lazy(async () => (await withStrings(import('../ui/site/settings'), 'siteadmin', 'returns')).SiteTab);
const Setup = lazy(async () => (await withStrings(import('../ui/setup/checklist'), 'setup', 'identity', 'returns', 'zones')).SetupTab);

const TABS = ['reports', 'disputes', 'users', 'auctions', 'orders', 'books', 'payouts', 'tax', 'media', 'audit', 'site', 'setup'] as const;
const VIEWS = { reports: Reports, disputes: Disputes, users: Users, auctions: Auctions, orders: Orders, books: Books, payouts: Payouts, tax: Tax, media: Work, audit: AuditLog, site: Site, setup: Setup };

function selectedTab(isNewSite: boolean): keyof typeof VIEWS {
  const named = namedTab();
  if (named === null && isNewSite) return 'setup';
  return USER_LISTS.some((list) => list === named) ? 'users' : currentTab(TABS);
}

export default function Staff(): VNode {
  useTitle(t('staff.title'));
  const isStaff = oversees.value || isModerator.value;
  // Decided once, so that the checklist stays open when its last step is completed.
  const [isNewSite] = useState(opensOnSetup);
  const shown = oversees.value ? selectedTab(isNewSite && isOperator.value) : 'reports';
  const isInUse: Record<string, boolean> = { payouts: usePaymentSetup()?.payouts === 'bank_file', tax: Boolean(site.value.has_tax) };
  // A link still opens the payout files and the invoices, because they outlast their settings.
  const offered = TABS.filter((tab) => tab === shown || (isInUse[tab] ?? true));
  const View = VIEWS[shown];
  return (
    <div class="staff" data-testid="staff">
      <div class="panel-head">
        <div>
          <h1 tabIndex={-1}>{t('staff.title')}</h1>
          {isStaff && <p class="muted small">{t(isOperator.value || isModerator.value ? 'staff.intro' : 'staff.readOnly')}</p>}
        </div>
        {oversees.value && <a class="button soft small" href="/cluster"><Server />{t('nav.cluster')}</a>}
      </div>
      {oversees.value && <Tabs tabs={offered} current={shown} label={t('staff.title')} name={(tab) => t(`staff.tab.${tab}`)} badge={(tab) => badgeText(queueLength(tab))} />}
      {isStaff ? <View /> : <EmptyState icon={<Shield />} title={t('staff.only')}>{!hasAccount.value && <Ways required />}</EmptyState>}
    </div>
  );
}
