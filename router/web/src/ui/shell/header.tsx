/** The site header: logo, search, navigation and the account menu. On phones the navigation is a bottom tab bar. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Route } from '../../core/routes';
import type { User } from '../../core/types';
import { t } from '../../i18n';
import { hasAccount, isModerator, oversees, users } from '../../net/session';
import { badges, badgeText } from '../../state/badges';
import { site } from '../../state/branding';
import { openSignIn } from '../../state/chrome';
import { mayHavePhoto } from '../../state/mine';
import { navigate, path, query } from '../../state/navigation';
import { isDark, setTheme } from '../../state/theme';
import { Bag, Box, Brand, Camera, Exit, Home, Moon, Person, Search, Server, Shield, Sliders, Sun } from '../icons';
import { Avatar } from '../kit/avatar';
import { lazy } from '../kit/lazy';
import { SignOutButton } from '../signin';

const InboxBell = lazy(async () => (await import('../inbox/bell')).InboxBell);

export function Header({ route }: { route: Route }): VNode {
  const current = (...pages: Route['page'][]) => (pages.includes(route.page) ? ('page' as const) : undefined);
  const user = users.bidder.value ?? users.seller.value;
  const isStaffPage = route.page === 'staff' || route.page === 'cluster';
  // A room renders the header for a moment, which must not download the inbox.
  const hasBell = user && !current('room', 'show');
  return (
    <header class="top">
      <a class="skip" href="#main">
        {t('app.skip')}
      </a>
      <div class="top-in">
        <a class="brand" href="/" aria-label={site.value.name}>
          <Brand />
          <span class="truncate">{site.value.name}</span>
        </a>
        {isStaffPage ? (
          <strong class="top-area">{t(route.page === 'staff' ? 'nav.staff' : 'nav.cluster')}</strong>
        ) : (
          <SearchBox />
        )}
        <nav class="main-nav" hidden={isStaffPage} aria-label={t('nav.main')}>
          <a href="/" aria-current={current('list', 'search')}>
            <Home />
            {t('nav.home')}
          </a>
          <a
            href="/purchases"
            data-badge={badgeText(badges.value.purchases)}
            aria-current={current('purchases', 'checkout')}
          >
            <Bag />
            {t('nav.purchases')}
          </a>
          <a href="/studio" class="nav-sell" aria-current={current('studio', 'studioShow', 'prepare')}>
            <Camera />
            {t('nav.sell')}
          </a>
          <a href="/sales" data-badge={badgeText(badges.value.sales)} aria-current={current('sales')}>
            <Box />
            {t('nav.sales')}
          </a>
          <a href="/me" class="nav-account" aria-current={current('me')}>
            <Person />
            {t('nav.account')}
          </a>
        </nav>
        <button
          type="button"
          class="icon-button theme-toggle"
          data-testid="theme"
          aria-label={t(isDark.value ? 'theme.toLight' : 'theme.toDark')}
          onClick={() => setTheme(isDark.value ? 'light' : 'dark')}
        >
          {isDark.value ? <Sun /> : <Moon />}
        </button>
        {hasBell && <InboxBell />}
        {user ? (
          <AccountMenu user={user} />
        ) : (
          <button type="button" class="button ink top-signin" data-testid="sign-in" onClick={() => openSignIn()}>
            {t('signin.title')}
          </button>
        )}
      </div>
    </header>
  );
}

function SearchBox(): VNode {
  const field = useRef<HTMLInputElement>(null);
  const filters = path.value === '/search' ? query.value : '';
  useEffect(() => {
    if (field.current) field.current.value = new URLSearchParams(filters).get('q') ?? '';
  }, [filters]);
  const submit = (event: Event) => {
    event.preventDefault();
    const params = new URLSearchParams(filters);
    const text = field.current?.value.trim() ?? '';
    if (text) params.set('q', text);
    else params.delete('q');
    navigate(`/search?${params}`.replace(/\?$/, ''));
  };
  return (
    <form class="top-search" role="search" onSubmit={submit}>
      <Search />
      <input
        ref={field}
        name="q"
        type="search"
        enterKeyHint="search"
        autocomplete="off"
        maxLength={100}
        aria-label={t('search.label')}
        placeholder={t('search.placeholder')}
      />
    </form>
  );
}

function AccountMenu({ user }: { user: User }): VNode {
  const menu = useRef<HTMLDetailsElement>(null);
  const close = () => menu.current?.removeAttribute('open');
  useEffect(() => {
    const onClick = ({ target }: MouseEvent) => {
      // Closing the menu would hide the sign-out dialog inside it, and leave the page inert.
      if (
        target instanceof Element &&
        !menu.current?.querySelector('dialog[open]') &&
        (!menu.current?.contains(target) || target.closest('a'))
      )
        close();
    };
    document.addEventListener('click', onClick);
    return () => document.removeEventListener('click', onClick);
  }, []);
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== 'Escape' || menu.current?.querySelector('dialog')) return;
    close();
    menu.current?.querySelector('summary')?.focus();
  };
  return (
    <details class="account-menu" ref={menu} data-testid="account-menu" data-user={user.id} onKeyDown={onKeyDown}>
      <summary aria-label={t('nav.accountMenu')}>
        <Avatar id={user.id} name={user.name} photo={mayHavePhoto()} />
      </summary>
      <div class="menu">
        <p class="menu-user">
          <strong class="truncate">{user.name}</strong>
          {!hasAccount.value && <span class="badge">{t('user.guest')}</span>}
        </p>
        {hasAccount.value && (
          <a href={`/u/${user.id}`}>
            <Person />
            {t('nav.profile')}
          </a>
        )}
        <a href="/me">
          <Sliders />
          {t('nav.settings')}
        </a>
        {(oversees.value || isModerator.value) && (
          <a href="/staff" data-badge={badgeText(badges.value.staff)}>
            <Shield />
            {t('nav.staff')}
          </a>
        )}
        {oversees.value && (
          <a href="/cluster">
            <Server />
            {t('nav.cluster')}
          </a>
        )}
        <SignOutButton class="">
          <Exit />
        </SignOutButton>
      </div>
    </details>
  );
}
