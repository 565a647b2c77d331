/** Search results and their filters. The whole search is in the URL, so it can be shared. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { commonCurrency, countMatches, type ParsedSearch, parseSearch, type SearchQuery } from '../core/search';
import { lang, t } from '../i18n';
import { useCurrencies } from '../state/catalog';
import { useTitle } from '../state/chrome';
import { navigate, query } from '../state/navigation';
import { useSearch } from '../state/search';
import { site } from '../state/site';
import { auctionCards, CardSection, queuedLotCards, showCards, SkeletonCards } from '../ui/cards';
import { Search as SearchIcon, Sliders } from '../ui/icons';
import { Dialog } from '../ui/kit/dialog';
import { submitted } from '../ui/kit/forms';
import { plainOptions } from '../ui/kit/options';
import { EmptyState, ErrorLine, PageEnd, WarningBanner } from '../ui/kit/states';

const STATES = ['', 'live', 'scheduled', 'closed'] as const;
const PERIOD_DAYS = [7, 30, 365] as const;
const NO_FILTERS = { min: '', max: '', currency: '', days: '' };

const defaultCurrency = (): string => site.value.currencies[0] ?? (lang.value === 'ko' ? 'KRW' : 'USD');
/** The usual currency of the latest results that had any prices. The price filter starts with it. */
const foundCurrency = signal<string | undefined>(undefined);
const parse = (params: URLSearchParams): ParsedSearch => parseSearch(params, defaultCurrency(), Date.now());

function changed(changes: Record<string, string>): URLSearchParams {
  const all = { ...Object.fromEntries(new URLSearchParams(query.value)), ...changes };
  return new URLSearchParams(Object.entries(all).filter(([, value]) => value !== ''));
}

const urlOf = (params: URLSearchParams): string => `/search?${params}`.replace(/\?$/, '');

export default function Search(): VNode {
  const params = new URLSearchParams(query.value);
  const [isFiltering, setFiltering] = useState(false);
  const text = params.get('q');
  const title = text ? t('search.resultsFor', { text }) : t('search.browse');
  useTitle(title);
  const parsed = parse(params);
  const filters = Number(params.has('min') || params.has('max')) + Number(params.has('days'));
  return (
    <>
      <div class="page-head">
        <h1 tabIndex={-1}>{title}</h1>
      </div>
      <div class="chips">
        <button
          type="button"
          class="chip"
          data-testid="filters"
          aria-haspopup="dialog"
          onClick={() => setFiltering(true)}
        >
          <Sliders />
          {t('search.filters')}
          {filters > 0 && <span class="badge accent">{filters}</span>}
        </button>
        {STATES.map((state) => (
          <a
            key={state}
            class="chip"
            data-state={state}
            href={urlOf(changed({ state }))}
            aria-current={(params.get('state') ?? '') === state ? 'true' : undefined}
          >
            {t(`search.state.${state || 'all'}`)}
          </a>
        ))}
      </div>
      {parsed.ok ? (
        <Results key={query.value} search={query.value} request={parsed.query} />
      ) : (
        <p class="banner bad group" role="alert">
          {t(`search.price.${parsed.why}`)}
        </p>
      )}
      {isFiltering && <FilterDialog params={params} onClose={() => setFiltering(false)} />}
    </>
  );
}

function FilterDialog({ params, onClose }: { params: URLSearchParams; onClose: () => void }): VNode {
  const [error, setError] = useState<Extract<ParsedSearch, { ok: false }> | undefined>(undefined);
  const apply = (next: URLSearchParams) => {
    const parsed = parse(next);
    if (!parsed.ok) return setError(parsed);
    onClose();
    navigate(urlOf(next));
  };
  const submit = (event: Event) => {
    const value = submitted(event);
    apply(
      changed({
        min: value('min'),
        max: value('max'),
        currency: value('min') || value('max') ? value('currency') : '',
        days: value('days'),
      }),
    );
  };
  const [chosen, setCurrency] = useState(params.get('currency'));
  const hasPrice = params.has('min') || params.has('max');
  const currency = chosen ?? (hasPrice ? undefined : foundCurrency.value) ?? defaultCurrency();
  const currencies = [...new Set([...useCurrencies(), foundCurrency.value ?? currency, currency])];
  const [days, setDays] = useState(params.get('days') ?? '');
  return (
    <Dialog title={t('search.filters')} onClose={onClose}>
      <form data-transient class="stack" onSubmit={submit} noValidate>
        <div class="field-pair">
          {(['min', 'max'] as const).map((name) => (
            <label key={name} class="field">
              {t(`search.${name}`)}
              <input
                name={name}
                inputMode="decimal"
                autocomplete="off"
                maxLength={20}
                defaultValue={params.get(name) ?? ''}
                aria-invalid={error?.field === name}
              />
            </label>
          ))}
        </div>
        {error && <ErrorLine text={t(`search.price.${error.why}`)} />}
        <div class="field-pair">
          <label class="field">
            {t('search.currency')}
            <select name="currency" value={currency} onChange={(e) => setCurrency(e.currentTarget.value)}>
              {plainOptions(currencies)}
            </select>
          </label>
          <label class="field">
            {t('search.period')}
            <select name="days" value={days} onChange={(e) => setDays(e.currentTarget.value)}>
              <option value="">{t('search.anyTime')}</option>
              {PERIOD_DAYS.map((count) => (
                <option key={count} value={count}>
                  {t(`search.days${count}`)}
                </option>
              ))}
            </select>
          </label>
        </div>
        <div class="dialog-actions">
          <button type="button" class="button soft" data-testid="reset" onClick={() => apply(changed(NO_FILTERS))}>
            {t('search.reset')}
          </button>
          <button type="submit" class="button">
            {t('search.apply')}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

function Results({ search, request }: { search: string; request: SearchQuery }): VNode {
  const { auctions: list, shows, isFuzzy, isPartial } = useSearch(search, request);
  const shownAt = useMemo(() => performance.now(), [shows]);
  useEffect(() => {
    const priced = [
      ...(shows?.lots ?? []),
      ...(shows?.auctions ?? []),
      ...(list.items ?? []).map(({ auction }) => auction),
    ];
    foundCurrency.value = commonCurrency(priced) ?? foundCurrency.peek();
  }, [shows, list.items]);
  if (!shows || (!list.items && list.isLoading)) return <SkeletonCards />;
  const [auctions, others] = [list.items ?? [], countMatches(shows)];
  const isEmpty = list.items?.length === 0 && list.next === undefined && others + shows.lot_count === 0;
  const described = shows.auctions.filter(({ id }) => !auctions.some(({ auction }) => auction.id === id));
  return (
    <div class="results" data-testid="found" data-count={list.items?.length}>
      {isPartial && <WarningBanner text={t('home.partial')} />}
      {!list.items && <WarningBanner text={t('search.unavailable')} />}
      {list.items && shows.partial && <WarningBanner text={t('found.partial')} />}
      {isFuzzy && auctions.length + others > 0 && (
        <p class="muted" role="status">
          {t('found.approximate')}
        </p>
      )}
      <CardSection title={t('found.shows')}>{showCards(shows.shows)}</CardSection>
      <CardSection title={t('found.lots')}>{queuedLotCards(shows.lots)}</CardSection>
      {shows.lot_count > shows.lots.length && <p class="muted">{t('found.moreLots')}</p>}
      <CardSection title={t('found.auctions')}>{auctionCards(auctions)}</CardSection>
      <PageEnd list={list} />
      <CardSection title={t('found.described')}>
        {auctionCards(described.map((auction) => ({ auction, at: shownAt })))}
      </CardSection>
      {isEmpty && (
        <div role="status">
          <EmptyState icon={<SearchIcon />} title={t('search.none')} text={t('search.noneText')} />
        </div>
      )}
    </div>
  );
}
