/** A bank account as sellers and staff see it, with its number masked. */
import type { VNode } from 'preact';
import type { BankAccountSettings } from '../../core/bank';
import { lang, t, when } from '../../i18n';
import { getSellerBankAccount } from '../../net/bank';
import { usePaged } from '../../state/paged';
import { PageEnd } from '../kit/states';

export function accountNumber({ account, banks }: BankAccountSettings): string {
  const bank = banks.find(({ code }) => code === account?.bank_code);
  return account ? `${bank?.[`name_${lang.value}`] ?? (account.bank_code || 'IBAN')} ${account.masked_number}` : '';
}

export function AccountDetails({ settings }: { settings: BankAccountSettings }): VNode | null {
  const { account } = settings;
  if (!account) return null;
  const isDelayed = account.usable_ms > Math.max(account.changed_ms, Date.now());
  return (
    <>
      <dl class="facts" data-testid="bank-details" data-verified={account.verified}>
        <dt>{t('bank.number')}</dt>
        <dd>{accountNumber(settings)}</dd>
        <dt>{t('bank.holder')}</dt>
        <dd>
          {account.holder}{' '}
          <span class={account.verified ? 'badge good' : 'badge'}>
            {t(account.verified ? 'bank.verified' : 'bank.unverified')}
          </span>
        </dd>
      </dl>
      {isDelayed && (
        <p class="banner warn" role="status" data-testid="bank-delay">
          {t('bank.delayed', { when: when(account.usable_ms) })}
        </p>
      )}
    </>
  );
}

export function StaffBankAccount({ seller }: { seller: string }): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSellerBankAccount(seller, signal)] }));
  const settings = list.items?.[0];
  return (
    <section class="panel stack">
      <h2>{t('payouts.title')}</h2>
      {settings && <AccountDetails settings={settings} />}
      {settings && !settings.account && <p class="muted">{t('payouts.status.none')}</p>}
      <PageEnd list={list} />
    </section>
  );
}
