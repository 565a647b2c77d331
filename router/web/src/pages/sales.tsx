/** The seller's parcels and orders, their export, the earnings and statements, and the shipping and payment settings. */
import type { VNode } from 'preact';
import { t, withStrings } from '../i18n';
import { exportSales, getSellerSettings } from '../net/orders';
import { arriving, users } from '../net/session';
import { listCurrencies } from '../net/studio';
import { useSingleAction } from '../state/action';
import { site } from '../state/branding';
import { useTitle } from '../state/chrome';
import { usePolling } from '../state/polling';
import { BalancePanel } from '../ui/books/balance';
import { SellerStatement } from '../ui/books/statement';
import { Download } from '../ui/icons';
import { UnreadSummary } from '../ui/inbox/summary';
import { saveFile } from '../ui/kit/forms';
import { OwnIdentity } from '../ui/identity/lazyown';
import { lazy } from '../ui/kit/lazy';
import { ErrorLine, SkeletonRows } from '../ui/kit/states';
import { currentTab, Tabs } from '../ui/kit/tabs';
import { UnreadOrders } from '../ui/orders/aftersale/unread';
import { Earnings } from '../ui/orders/earnings';
import { OrderList } from '../ui/orders/list';
import { SignInFirst } from '../ui/orders/parts';
import { SellerSettingsForm } from '../ui/orders/settings';
import { PayoutAccountPanel } from '../ui/payments/payoutaccount';
import { Parcels } from '../ui/sales/parcels';
import { withoutUnusedTax } from '../ui/tax/tabs';

const TaxDocuments = lazy(async () => (await withStrings(import('../ui/tax/own'), 'identity', 'tax')).TaxDocuments);

const BASIC_TABS = ['parcels', 'orders', 'earnings', 'statement', 'tax', 'settings'] as const;
const TABS = [...BASIC_TABS, 'identity'] as const;
const SETTINGS_POLL_MS = 15_000;
const CURRENCIES_POLL_MS = 60_000;

const tabName = (tab: (typeof TABS)[number]): string => t(tab === 'parcels' ? 'parcels.tab' : `sales.tab.${tab}`);

export default function Sales(): VNode {
  useTitle(t('nav.sales'));
  const me = users.seller.value?.id;
  const identityRules = site.value.identity?.sellers;
  const tabs = withoutUnusedTax<(typeof TABS)[number]>(identityRules ? TABS : BASIC_TABS);
  const shown = currentTab(tabs);
  const { isBusy, problem, run } = useSingleAction();
  const download = (format: 'xlsx' | 'csv') =>
    run(async () => saveFile(`rushroom-sales.${format}`, await exportSales(format)));
  return (
    <div class="list-page sales-page">
      <div class="panel-head">
        <h1 tabIndex={-1}>{t('nav.sales')}</h1>
        {me && shown !== 'statement' && shown !== 'tax' && (
          <div class="row">
            <button
              type="button"
              class="button soft small"
              data-testid="export-xlsx"
              aria-disabled={isBusy}
              onClick={() => download('xlsx')}
            >
              <Download />
              {t('sales.export')}
            </button>
            <button
              type="button"
              class="button ghost small"
              data-testid="export-csv"
              aria-label={t('sales.exportCsv')}
              aria-disabled={isBusy}
              onClick={() => download('csv')}
            >
              CSV
            </button>
          </div>
        )}
      </div>
      <ErrorLine problem={problem} />
      <UnreadSummary area="sales" />
      {me && <UnreadOrders key={`unread ${me}`} side="seller" />}
      {me && <Tabs tabs={tabs} label={t('nav.sales')} name={tabName} />}
      {me && shown === 'earnings' && <BalancePanel key={`balance ${me}`} />}
      {me && shown === 'earnings' && <PayoutAccountPanel key={`payouts ${me}`} />}
      {me && shown === 'parcels' && <Parcels key={me} />}
      {me && shown === 'orders' && <OrderList key={me} side="sales" />}
      {me && shown === 'earnings' && <Earnings key={me} />}
      {me && shown === 'statement' && <SellerStatement key={me} />}
      {me && shown === 'tax' && <TaxDocuments key={me} />}
      {me && shown === 'settings' && <Settings key={me} seller={me} />}
      {me && shown === 'identity' && identityRules && <OwnIdentity key={me} rules={identityRules} />}
      {!me && !arriving.value && <SignInFirst hat="seller" text={t('sales.signIn')} />}
    </div>
  );
}

function Settings({ seller }: { seller: string }): VNode {
  const { data: currencies } = usePolling(CURRENCIES_POLL_MS, (signal) => listCurrencies(seller, signal), []);
  const {
    data: settings,
    setData: setSettings,
    hasFailed: failed,
  } = usePolling(SETTINGS_POLL_MS, getSellerSettings, []);
  if (settings && currencies)
    return <SellerSettingsForm settings={settings} currencies={currencies} onSaved={setSettings} />;
  return failed ? (
    <p class="banner warn" role="status">
      {t('ui.loadFailed')}
    </p>
  ) : (
    <SkeletonRows />
  );
}
