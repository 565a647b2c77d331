/** The account page: profile, followed sellers, preferences, sign-in methods, devices and personal data. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { href } from '../core/routes';
import type { Account, User } from '../core/types';
import { t } from '../i18n';
import { arriving, hasAccount, isModerator, oversees, users } from '../net/session';
import { useSingleAction } from '../state/action';
import { useTitle } from '../state/chrome';
import { ProfileImages } from '../ui/account/images';
import { Preferences } from '../ui/account/preferences';
import { FollowedSellers, loadProfile, type Profile, ProfileForm } from '../ui/account/profile';
import { Devices, PersonalData, SignInMethods } from '../ui/account/security';
import { Bag, Bookmark, Box, Camera, Forward, Server, Shield } from '../ui/icons';
import { Avatar } from '../ui/kit/avatar';
import { ErrorLine, SkeletonRows } from '../ui/kit/states';
import { WalletPanel } from '../ui/payments/walletpanel';
import { SignIn, SignOutButton, Ways } from '../ui/signin';
import '../styles/account.css';

export default function Me(): VNode {
  useTitle(t('me.title'));
  const user = users.bidder.value ?? users.seller.value;
  return (
    <div class="narrow-page account">
      <h1 tabIndex={-1}>{t('me.title')}</h1>
      {hasAccount.value && user ? <Member key={user.id} user={user} /> : <Visitor guest={arriving.value ? undefined : user} />}
      {user && <SignOutButton class="button soft" />}
    </div>
  );
}

function Visitor({ guest }: { guest: User | undefined }): VNode {
  return (
    <>
      {guest && <div class="account-head"><Avatar id={guest.id} name={guest.name} size={64} /><div><h2>{guest.name}</h2><span class="badge">{t('user.guest')}</span></div></div>}
      <section class="panel stack">
        <div><h2>{t(guest ? 'me.upgrade' : 'signin.title')}</h2><p class="muted small">{t(guest ? 'guest.moves' : 'signin.intro')}</p></div>
        {guest ? <Ways required /> : <SignIn hat="bidder" id="me-guest" label={t('signin.name')} />}
      </section>
      <Preferences />
    </>
  );
}

function Member({ user }: { user: User }): VNode {
  const [loaded, setLoaded] = useState<Profile | undefined>(undefined);
  const { problem, run } = useSingleAction();
  const load = () => run(async () => setLoaded(await loadProfile(user.id)));
  useEffect(load, []);
  if (problem) return <div class="page-end"><ErrorLine problem={problem} /><button type="button" class="button soft" onClick={load}>{t('ui.retry')}</button></div>;
  if (!loaded) return <SkeletonRows count={5} />;
  const { me } = loaded;
  const setMe = (next: Account) => setLoaded({ ...loaded, me: next });
  return (
    <>
      <div class="account-head">
        <Avatar id={me.id} name={me.name} size={64} photo />
        <div>
          <h2>{me.name}</h2>
          <a class="back small" href={href({ page: 'seller', id: me.handle ?? me.id })} data-testid="my-page">{t('me.viewProfile')}<Forward /></a>
        </div>
      </div>
      <nav class="shortcuts" aria-label={t('me.shortcuts')}>
        <a href="/purchases"><Bag />{t('nav.purchases')}</a>
        <a href="/purchases?tab=watching"><Bookmark />{t('purchases.tab.watching')}</a>
        <a href="/sales"><Box />{t('nav.sales')}</a>
        <a href="/studio"><Camera />{t('nav.studio')}</a>
        {(oversees.value || isModerator.value) && <a href="/staff"><Shield />{t('nav.staff')}</a>}
        {oversees.value && <a href="/cluster"><Server />{t('nav.cluster')}</a>}
      </nav>
      <ProfileForm profile={loaded} onSaved={setLoaded} />
      <ProfileImages id={me.id} name={me.name} />
      <WalletPanel />
      <FollowedSellers />
      <Preferences />
      <SignInMethods me={me} onChange={setMe} />
      <Devices me={me} />
      <PersonalData me={me} />
    </>
  );
}
