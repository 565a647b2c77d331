/** The search field above a list of lots. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { Search } from '../icons';

/** A shorter list needs no search. */
export const SEARCHABLE_LOTS = 6;

export function LotSearch({ query, onInput }: { query: string; onInput: (query: string) => void }): VNode {
  return (
    <label class="lot-search">
      <Search />
      <input
        type="search"
        autocomplete="off"
        enterkeyhint="search"
        aria-label={t('show.search')}
        placeholder={t('show.searchHint')}
        data-testid="lot-search"
        value={query}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

export const NoMatch = (): VNode => (
  <p class="empty" role="status">
    {t('show.noMatch')}
  </p>
);
