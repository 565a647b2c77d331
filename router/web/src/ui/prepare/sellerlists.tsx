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
import { Back, Close, Plus } from '../icons';
import { ErrorLine, SkeletonRows } from '../kit/states';
import { personName } from '../log';
import { findUser } from './moderators';

const POLL_MS = 15_000;
const WORD_MAX = 30;
const NAMES_PER_REQUEST = 50;
const LISTS = ['barred', 'words', 'moderators'] as const;
const REFUSALS = { limit: 'lists.full', wrong_phase: 'lists.isBarred' } as const;

interface ListPanelProps {
  list: ListChange['list'];
  values: string[];
  /** Entries that only single rooms have. */
  suggested: string[];
  onChange: (change: ListChange) => Promise<void>;
}

function ListPanel({ list, values, suggested, onChange }: ListPanelProps): VNode {
  const [text, setText] = useState('');
  const [isUnknown, setIsUnknown] = useState(false);
  const action = useSingleAction();
  const isWords = list === 'words';
  const submit = (event: Event): void => {
    event.preventDefault();
    if (text.trim().replace('@', '') === '') return;
    action.run(async () => {
      const value = isWords ? text : await findUser(text);
      setIsUnknown(value === undefined);
      if (value === undefined) return;
      await onChange({ list, value, listed: true });
      setText('');
    });
  };
  const chip = (value: string, adds: boolean): VNode => {
    const name = isWords ? value : personName(value, undefined);
    const label = t(adds ? 'lists.add' : 'lists.remove', { name });
    const toggle = (): void => action.run(() => onChange({ list, value, listed: adds }));
    return (
      <button key={value} type="button" class="chip" aria-label={label} onClick={toggle}>
        {name}
        {adds ? <Plus /> : <Close />}
      </button>
    );
  };
  const refusal = Object.entries(REFUSALS).find(([code]) => code === action.problem?.code)?.[1];
  const errorKey = isUnknown ? 'moderators.unknown' : refusal;
  const error = errorKey ? t(errorKey) : action.error;
  return (
    <section class="panel stack" data-list={list} aria-labelledby={`${list}-title`}>
      <h2 id={`${list}-title`}>{t(`lists.${list}`)}</h2>
      <p class="hint">{t(`lists.${list}.hint`)}</p>
      <form class="field" onSubmit={submit}>
        <label for={`${list}-value`}>{t(isWords ? 'chat.wordToBlock' : 'lists.person')}</label>
        <div class="row">
          <input
            id={`${list}-value`}
            autocomplete="off"
            autocapitalize="none"
            maxLength={isWords ? WORD_MAX : undefined}
            aria-invalid={isUnknown}
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
          <button type="submit" class="button soft" aria-disabled={action.isBusy}>
            {t('moderators.add')}
          </button>
        </div>
        <ErrorLine text={error} />
      </form>
      {values.length > 0 && <div class="lever-row">{values.map((value) => chip(value, false))}</div>}
      {suggested.length > 0 && <p class="hint">{t('lists.found')}</p>}
      {suggested.length > 0 && <div class="lever-row">{suggested.map((value) => chip(value, true))}</div>}
    </section>
  );
}

async function findAllNames(ids: string[]): Promise<void> {
  for (let start = 0; start < ids.length; start += NAMES_PER_REQUEST) {
    await findNames(ids.slice(start, start + NAMES_PER_REQUEST), listNames);
  }
}

export function SellerListsPage({ seller }: { seller: string }): VNode {
  const { data: lists, hasFailed, reload } = usePolling(POLL_MS, (signal) => getSellerLists(seller, signal), [seller]);
  const [found, setFound] = useState<SellerLists | undefined>(undefined);
  const search = useSingleAction();
  const find = (): void => search.run(() => findRoomEntries(seller).then(setFound));
  const suggested = (list: ListChange['list']): string[] =>
    [...new Set(found?.[list])].filter((value) => !lists?.[list].includes(value));
  const people = [lists, found].flatMap((source) => (source ? [...source.moderators, ...source.barred] : []));
  useEffect(() => void findAllNames(people), [people.join()]);
  const change = async (request: ListChange): Promise<void> => {
    // A change that has timed out may still have been stored.
    await changeSellerList(seller, request).finally(() => reload());
  };
  return (
    <div class="narrow-page" data-testid="seller-lists">
      <div>
        <a class="back" href="/studio">
          <Back />
          {t('studio.title')}
        </a>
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
          <ListPanel key={list} list={list} values={lists[list]} suggested={suggested(list)} onChange={change} />
        ))}
    </div>
  );
}
