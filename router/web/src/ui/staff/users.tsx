/** The staff's Users tab: the lists of people who wait for a decision, a search, and one account's panel. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { href } from '../../core/routes';
import type { Account } from '../../core/types';
import { nameOf, t, when, withStrings } from '../../i18n';
import { findHandle, problemOf } from '../../net/api';
import { updateUser, lookUp } from '../../net/staff';
import { isModerator, isOperator, oversees, users } from '../../net/session';
import { searchUsers, searchUsersByPrefix, type UserMatch } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { badgeText } from '../../state/badges';
import { query, setQuery } from '../../state/navigation';
import { explainOutdated, type Facts } from '../../state/outdated';
import { site, useSite } from '../../state/site';
import { Avatar } from '../kit/avatar';
import { confirmDiscard } from '../kit/dialog';
import { Disclosure } from '../kit/disclosure';
import { submitted } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { lazy } from '../kit/lazy';
import { partyName } from '../kit/names';
import { ErrorLine } from '../kit/states';
import { namedTab } from '../kit/tabs';
import { toast } from '../kit/toast';
import { useIssuerName } from '../signin';
import { Applications } from './applications';
import { approveSeller } from './approval';
import { BanForm } from './ban';
import { BidderPanel } from './bidder';
import { Exposures, UserExposures } from './exposures';
import { RemoveMessages } from './messages';
import { StaffPayoutAccount } from './payoutaccount';
import { queueLength, USER_LISTS, type UserList } from './queues';
import { RolesForm } from './roles';

const loadIdentities = () => withStrings(import('../identity/queue'), 'identity');
const IdentityQueue = lazy(async () => (await loadIdentities()).IdentityQueue);
const UserIdentity = lazy(async () => (await loadIdentities()).UserIdentity);

/** An id or `@handle` is looked up directly, which also finds accounts that the search has not indexed yet. */
async function find(text: string): Promise<UserMatch[]> {
  if (!isMember(text) && !text.startsWith('@')) {
    const owners = await searchUsers(text, true);
    return owners.length > 0 || text.includes('@') ? owners : searchUsersByPrefix(text);
  }
  try {
    return [await (isMember(text) ? lookUp(text) : findHandle(text.slice(1).toLowerCase()))];
  } catch (caught) {
    if (problemOf(caught).status !== 404) throw caught;
    return [];
  }
}

function ListView({ list }: { list: UserList }): VNode {
  if (list === 'identities') return <IdentityQueue />;
  if (list === 'exposures') return <Exposures />;
  return <Applications status={list === 'sellers' ? 'pending' : list} />;
}

export function Users(): VNode {
  const canVerify = useSite().identity?.sellers && isOperator.value;
  const lists = USER_LISTS.filter((one) => one !== 'identities' || canVerify);
  const list = lists.find((one) => one === namedTab());
  const [matches, setMatches] = useState<UserMatch[] | undefined>(undefined);
  const [account, setAccount] = useState<Account | undefined>(undefined);
  // The id of a guest or of an erased account, neither of which is in the directory.
  const [unlisted, setUnlisted] = useState<string | undefined>(undefined);
  // Text that was only looked up. The scan for partial matches reads every account, so it runs only on request.
  const [exactText, setExactText] = useState('');
  const { problem, run } = useSingleAction();
  const search = (text: string, isPartial = false) =>
    run(async () => {
      setExactText('');
      setAccount(undefined);
      if (list) setQuery('tab=users');
      const isGuestId = isGuest(text) && isModerator.value;
      setUnlisted(isGuestId ? text : undefined);
      if (isGuestId) {
        setMatches(undefined);
        return;
      }
      const owners = isPartial ? [] : await find(text);
      const isName = owners.length === 0 && !isMember(text) && !text.includes('@');
      const found = isPartial || isName ? await searchUsers(text) : owners;
      // The server returns only the owners of an address or `@handle` that has any.
      const isFinal = isMember(text) || (text.includes('@') && owners.length > 0);
      if (found === owners && !isFinal) setExactText(text);
      const only = found.length === 1 && found[0] ? await lookUp(found[0].id) : undefined;
      setMatches(found);
      setAccount(only);
      if (isMember(text) && !only) setUnlisted(text);
    });
  // A slow response can arrive after another account has been opened.
  const updateAccount = (next: Account): void => setAccount((open) => (open?.id === next.id ? next : open));
  const linked = new URLSearchParams(query.value).get('q') ?? '';
  useEffect(() => (linked ? search(linked) : undefined), [linked]);
  const submit = (event: Event): void => {
    const text = submitted(event)('who');
    confirmDiscard(() => search(text));
  };
  return (
    <section class="stack">
      <h2 class="quiet">{t('staff.tab.users')}</h2>
      <form class="row" onSubmit={submit}>
        <input
          id="staff-who"
          name="who"
          type="search"
          required
          minLength={2}
          maxLength={100}
          autocomplete="off"
          autocapitalize="none"
          spellcheck={false}
          defaultValue={linked}
          aria-label={t('staff.who')}
          placeholder={t('staff.who')}
        />
        <button type="submit" class="button ink">
          {t('search.label')}
        </button>
      </form>
      <nav class="chips user-lists" aria-label={t('staff.tab.users')}>
        {lists.map((one) => (
          <a
            key={one}
            class="chip"
            href={`/staff?tab=${one}`}
            data-list={one}
            data-badge={badgeText(queueLength(one))}
            aria-current={one === list ? 'page' : undefined}
          >
            {t(`staff.list.${one}`)}
          </a>
        ))}
      </nav>
      {list && <ListView key={list} list={list} />}
      {!list && (
        <>
          <ErrorLine problem={problem} />
          {matches?.length === 0 && (
            <p class="empty" role="status" data-testid="no-users">
              {t('staff.nobody')}
            </p>
          )}
          {exactText && (
            <button type="button" class="link" onClick={() => search(exactText, true)}>
              {t('staff.partialMatches')}
            </button>
          )}
          <div class="staff-split">
            <ul class="plain-list">
              {matches?.map(({ id, name, email, handle }) => (
                <li key={id}>
                  <button
                    type="button"
                    class="user-match"
                    data-match={id}
                    aria-pressed={id === account?.id}
                    onClick={() =>
                      id === account?.id || confirmDiscard(() => run(async () => setAccount(await lookUp(id))))
                    }
                  >
                    <Avatar id={id} name={name} />
                    <span>
                      <strong class="truncate">{name}</strong>
                      <span class="hint truncate">{[handle && `@${handle}`, email].filter(Boolean).join(' · ')}</span>
                    </span>
                  </button>
                </li>
              ))}
            </ul>
            {account && <AccountPanel key={account.id} account={account} onChange={updateAccount} />}
            {unlisted && isGuest(unlisted) && (
              <div key={unlisted} class="panel stack">
                <h3 class="case-title">{partyName(unlisted)}</h3>
                <BidderPanel id={unlisted} />
                <UserExposures id={unlisted} />
              </div>
            )}
          </div>
          {unlisted && <IdentityDisclosure key={unlisted} id={unlisted} />}
        </>
      )}
    </section>
  );
}

function IdentityDisclosure({ id }: { id: string }): VNode | null {
  if (!isOperator.value || !site.value.identity?.sellers) return null;
  return (
    <Disclosure title={t('sales.tab.identity')} testId="user-identity">
      <UserIdentity id={id} />
    </Disclosure>
  );
}

const factsOf = ({ name, roles, blocked }: Account): Facts => ({
  [t('signin.name')]: name,
  [t('staff.roles')]: roles.map((role) => nameOf('staff.role', role)).join('\n'),
  [t('staff.banReason')]: blocked,
});

function AccountPanel({ account, onChange }: { account: Account; onChange: (account: Account) => void }): VNode {
  const issuerName = useIssuerName();
  const { problem, run } = useSingleAction();
  const [refreshes, setRefreshes] = useState(0);
  const showSaved = (saved: Account): void => {
    onChange(saved);
    toast(t('ui.saved'));
  };
  const refresh = async (): Promise<Account> => {
    const current = await lookUp(account.id);
    onChange(current);
    if (current.roles.join() !== account.roles.join()) setRefreshes(refreshes + 1);
    return current;
  };
  const setBan = (blocked: string): void =>
    run(() =>
      updateUser(account.id, { blocked }, account.etag).then(showSaved, explainOutdated(account, refresh, factsOf)),
    );
  const approve = (): void => approveSeller(account, run);
  const isBanned = account.blocked != null;
  return (
    <div
      class="panel stack"
      data-testid="person"
      data-person={account.id}
      data-roles={account.roles.join(' ')}
      data-blocked={isBanned}
    >
      <div class="panel-head">
        <h3 class="case-title">{account.name}</h3>
        <a class="link" href={href({ page: 'seller', id: account.id })}>
          {t('me.viewProfile')}
        </a>
      </div>
      <div class="case-links">
        <a class="link" href={`/staff?tab=orders&seller=${account.id}`}>
          {t('dashboard.sales')}
        </a>
        <a class="link" href={`/staff?tab=orders&buyer=${account.id}`}>
          {t('nav.purchases')}
        </a>
        <a class="link" href={`/staff?tab=books&seller=${account.id}`}>
          {t('staff.balance')}
        </a>
      </div>
      <dl class="facts">
        <dt>{t('me.id')}</dt>
        <dd>
          <code>{account.id}</code>
        </dd>
        <dt>{t('staff.provider')}</dt>
        <dd>{issuerName(account.issuer)}</dd>
        <dt>{t('staff.joined')}</dt>
        <dd>{when(account.since_ms)}</dd>
      </dl>
      <RolesForm key={refreshes} account={account} onSaved={showSaved}>
        <GuardedButton meaning={account.id} class="button soft" data-verb="approve-seller" onClick={approve}>
          {t('sellers.direct')}
        </GuardedButton>
      </RolesForm>
      {isBanned && (
        <p class="banner bad" role="status">
          {t('staff.banned', { why: account.blocked ?? '' })}
        </p>
      )}
      {isOperator.value &&
        (isBanned ? (
          <p>
            <GuardedButton meaning={account.id} class="button soft" data-verb="unban" onClick={() => setBan('')}>
              {t('staff.unban')}
            </GuardedButton>
          </p>
        ) : (
          account.id !== users.bidder.value?.id && (
            <BanForm id={account.id} name={account.name} field="blocked" onBan={setBan} />
          )
        ))}
      <ErrorLine problem={problem} />
      {isBanned && isModerator.value && <RemoveMessages id={account.id} />}
      <IdentityDisclosure id={account.id} />
      {oversees.value && <StaffPayoutAccount id={account.id} />}
      {oversees.value && <UserExposures id={account.id} />}
      {isModerator.value && <BidderPanel id={account.id} />}
    </div>
  );
}
