/** The staff page. Operators can change everything, auditors can only read, and moderators handle reports. */
import type { VNode } from 'preact';
import { t, withStrings } from '../i18n';
import { hasAccount, isModerator, isOperator, oversees } from '../net/session';
import { useTitle } from '../state/chrome';
import { Server, Shield } from '../ui/icons';
import { lazy } from '../ui/kit/lazy';
import { EmptyState } from '../ui/kit/states';
import { currentTab, Tabs } from '../ui/kit/tabs';
import { Ways } from '../ui/signin';
import { Auctions } from '../ui/staff/auctions';
import { Disputes } from '../ui/staff/disputes';
import { AuditLog } from '../ui/staff/records';
import { Reports } from '../ui/staff/reports';
import { Users } from '../ui/staff/users';
import { Work } from '../ui/work';
import '../styles/staff.css';

const Orders = lazy(async () => (await import('../ui/staff/sales')).SalesTab);
const Books = lazy(async () => (await withStrings(import('../ui/staff/books'), 'books')).BooksTab);
const Sellers = lazy(async () => (await withStrings(import('../ui/site/sellers'), 'siteadmin')).SellersTab);
const Site = lazy(async () => (await withStrings(import('../ui/site/settings'), 'siteadmin')).SiteTab);

const TABS = ['reports', 'disputes', 'users', 'sellers', 'auctions', 'orders', 'books', 'media', 'audit', 'site'] as const;
const VIEWS = { reports: Reports, disputes: Disputes, users: Users, sellers: Sellers, auctions: Auctions, orders: Orders, books: Books, media: Work, audit: AuditLog, site: Site };

export default function Staff(): VNode {
  useTitle(t('staff.title'));
  const isStaff = oversees.value || isModerator.value;
  const View = VIEWS[oversees.value ? currentTab(TABS) : 'reports'];
  return (
    <div class="staff" data-testid="staff">
      <div class="panel-head">
        <div>
          <h1 tabIndex={-1}>{t('staff.title')}</h1>
          {isStaff && <p class="muted small">{t(isOperator.value || isModerator.value ? 'staff.intro' : 'staff.readOnly')}</p>}
        </div>
        {oversees.value && <a class="button soft small" href="/cluster"><Server />{t('nav.cluster')}</a>}
      </div>
      {oversees.value && <Tabs tabs={TABS} label={t('staff.title')} name={(tab) => t(`staff.tab.${tab}`)} />}
      {isStaff ? <View /> : <EmptyState icon={<Shield />} title={t('staff.only')}>{!hasAccount.value && <Ways required />}</EmptyState>}
    </div>
  );
}
