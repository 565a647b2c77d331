/** The page on which a seller manages the banned people, blocked words and moderators of all their shows. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { listNames } from '../../net/api';
import { changeSellerList, getSellerLists, type ListChange, type SellerLists } from '../../net/moderation';
import { findRoomEntries } from '../../net/roomlists';
import { useSingleAction } from '../../state/action';
import { findNames } from '../../state/names';
import { usePolling } from '../../state/polling';
import { BackLink } from '../kit/backlink';
import { ErrorLine, SkeletonRows } from '../kit/states';
import { ListEditor } from './listeditor';

const POLL_MS = 15_000;
const LISTS = ['barred', 'words', 'moderators'] as const;

export function SellerListsPage({ seller }: { seller: string }): VNode {
  const { data: lists, hasFailed, reload } = usePolling(POLL_MS, (signal) => getSellerLists(seller, signal), [seller]);
  const [found, setFound] = useState<SellerLists | undefined>(undefined);
  const search = useSingleAction();
  const find = (): void => search.run(() => findRoomEntries(seller).then(setFound));
  const suggested = (list: ListChange['list']): string[] =>
    [...new Set(found?.[list])].filter((value) => !lists?.[list].includes(value));
  const people = [lists, found].flatMap((source) => (source ? [...source.moderators, ...source.barred] : []));
  useEffect(() => void findNames(people, listNames), [people.join()]);
  const change = async (request: ListChange): Promise<void> => {
    // A change that has timed out may still have been stored.
    await changeSellerList(seller, request).finally(() => reload());
  };
  return (
    <div class="narrow-page" data-testid="seller-lists">
      <div>
        <BackLink href="/studio" label={t('studio.title')} />
      </div>
      <h1>{t('studio.moderation')}</h1>
      <p class="muted">{t('lists.scope')}</p>
      <button type="button" class="button soft" data-testid="find-entries" aria-disabled={search.isBusy} onClick={find}>
        {t('lists.find')}
      </button>
      <p class="hint" role="status">
        {search.error ?? (found && LISTS.every((list) => suggested(list).length === 0) && t('lists.noneFound'))}
      </p>
      {hasFailed && <ErrorLine text={t('lists.failed')} />}
      {!lists && !hasFailed && <SkeletonRows />}
      {lists &&
        LISTS.map((list) => (
          <section key={list} class="panel stack" data-list={list} aria-labelledby={`${list}-title`}>
            <h2 id={`${list}-title`}>{t(`lists.${list}`)}</h2>
            <ListEditor
              inputId={`${list}-value`}
              label={t(list === 'words' ? 'chat.wordToBlock' : 'lists.person')}
              hint={t(`lists.${list}.hint`)}
              isWords={list === 'words'}
              values={lists[list]}
              suggested={suggested(list)}
              suggestedLabel={t('lists.found')}
              onChange={(value, listed) => change({ list, value, listed })}
            />
          </section>
        ))}
    </div>
  );
}
