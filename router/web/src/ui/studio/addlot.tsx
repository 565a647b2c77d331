/** Adds a lot to a show: from a short form, the full listing form, another lot, or the seller's drafts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isAtLeast, levelChoice, levelOf } from '../../core/bidders';
import { type Body, checkForm, formOf, nextLotForm, type OwnAuction, TITLE_MAX, type Wrong } from '../../core/draft';
import { fitsNumber, parseQuantity } from '../../core/import/plan';
import { searchLots } from '../../core/lotsearch';
import { parseMoney } from '../../core/money';
import { lotNumber, type Show } from '../../core/show';
import type { Auction } from '../../core/types';
import { locale, money, t } from '../../i18n';
import { listAuctions } from '../../net/listings';
import { addLot, listOwnShows } from '../../net/studio';
import { useAction } from '../../state/action';
import { type EarlierLots, queueDrafts, useLotAdder } from '../../state/addlots';
import { type ListingDraft, useListingDraft } from '../../state/listing';
import { usePolling } from '../../state/polling';
import type { ShowRoom } from '../../state/show';
import { Cover } from '../cover';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { LotSearch, NoMatch, SEARCHABLE_LOTS } from '../kit/lotsearch';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { termsLine } from './desk';
import { AmountField, DurationField, Field, LOT_DURATION_MS } from './fields';
import { LevelField, useOfferedLevels } from './level';
import { KeepsDraft, ListingForm } from './listingform';
import { MediaPicker } from './media';

const DRAFTS_POLL_MS = 10_000;
const MODES = ['quick', 'full', 'drafts'] as const;

interface AddLotProps {
  room: ShowRoom;
  show: Show;
  /** A lot of the show to duplicate. */
  original?: OwnAuction;
  onClose: () => void;
}

export function AddLotDialog({ room, show, original, onClose }: AddLotProps): VNode {
  const [mode, setMode] = useState<(typeof MODES)[number]>(original ? 'full' : 'quick');
  const draft = useListingDraft(
    original ? `copy.${original.id}.${original.version}` : show.id,
    LOT_DURATION_MS,
    original && formOf(original),
    show,
  );
  const [quantityText, setQuantityText] = useState('1');
  const [lastAdded, setLastAdded] = useState<string | undefined>(undefined);
  const [earlier, setEarlier] = useState<EarlierLots | undefined>(undefined);
  const adder = useLotAdder(room);
  const parsed = parseQuantity(quantityText);
  // A title that is too long by itself has its own message.
  const quantity = parsed === 1 || fitsNumber(draft.form.title.trim(), parsed ?? 1) ? parsed : undefined;
  const add = async (body: Body, staysOpen = false) => {
    if (quantity === undefined) return document.getElementById('f-quantity')?.focus();
    const items = [{ body, quantity, files: draft.files, mediaOf: original?.id }];
    // Only the seller knows whether the form now holds a correction or the next lot.
    const settled = await adder.settle(items);
    setEarlier(settled);
    if (settled) return;
    const { refusals } = await adder.add(items);
    if (refusals.has(0)) throw refusals.get(0);
    draft.reset(original ? undefined : nextLotForm(draft.form));
    if (!staysOpen) return onClose();
    setQuantityText('1');
    setLastAdded(body.title);
    document.getElementById('f-title')?.focus();
  };
  const media = <MediaPicker files={draft.files} onChange={draft.setFiles} original={original?.id} />;
  const status = (
    <>
      <KeepsDraft />
      {earlier && (
        <p class="banner warn" role="alert" data-testid="added-earlier">
          {t(earlier.count === 1 ? 'prepare.addedEarlier.one' : 'prepare.addedEarlier.other', {
            title: earlier.title,
            n: earlier.count,
          })}
        </p>
      )}
    </>
  );
  const extra = (
    <Field
      name="quantity"
      label="prepare.quantity"
      hint="prepare.quantityHint"
      error={quantity === undefined ? 'prepare.quantityError' : undefined}
    >
      {(control) => (
        <input
          {...control}
          inputMode="numeric"
          autocomplete="off"
          value={quantityText}
          onInput={(event) => setQuantityText(event.currentTarget.value)}
        />
      )}
    </Field>
  );
  return (
    <Dialog
      title={t(original ? 'prepare.duplicate' : 'studio.addLot')}
      class="form-sheet"
      testId="add-lot-form"
      onClose={onClose}
    >
      {!original && (
        <div class="segmented">
          {MODES.filter((name) => name !== 'drafts' || !show.rehearsal).map((name) => (
            <button
              key={name}
              type="button"
              aria-pressed={mode === name}
              data-mode={name}
              onClick={() => setMode(name)}
            >
              {t(`studio.add.${name}`)}
            </button>
          ))}
        </div>
      )}
      {lastAdded !== undefined && (
        <p class="banner good" role="status">
          {t('prepare.added', { title: lastAdded })}
        </p>
      )}
      {mode === 'quick' && (
        <QuickForm
          show={show}
          draft={draft}
          media={media}
          extra={extra}
          status={status}
          onSubmit={add}
          onHiddenError={() => setMode('full')}
        />
      )}
      {mode === 'full' && (
        <ListingForm
          form={draft.form}
          onChange={draft.setForm}
          showLevel={show.bidder_level}
          media={media}
          extra={extra}
          status={status}
          submitLabel="studio.add.submit"
          onSubmit={add}
        />
      )}
      {mode === 'drafts' && <Drafts room={room} show={show} />}
    </Dialog>
  );
}

interface QuickFormProps {
  show: Show;
  draft: ListingDraft;
  media: VNode;
  extra: VNode;
  status: VNode;
  onSubmit: (body: Body, staysOpen: boolean) => Promise<void>;
  onHiddenError: () => void;
}

function QuickForm({ show, draft, media, extra, status, onSubmit, onHiddenError }: QuickFormProps): VNode {
  const { form, setForm } = draft;
  const [wrong, setWrong] = useState<Wrong>({});
  const choice = levelChoice(useOfferedLevels(), form.level, show.bidder_level);
  const step = parseMoney(form.step, form.currency);
  const action = useAction();
  const submit = (event: Event, staysOpen = false) => {
    event.preventDefault();
    const checked = checkForm({ ...form, level: choice.level });
    setWrong(checked.ok ? {} : checked.wrong);
    if (checked.ok) action.run(() => onSubmit(checked.body, staysOpen));
    else if (checked.wrong.title || checked.wrong.start)
      document.getElementById(checked.wrong.title ? 'f-title' : 'f-start')?.focus();
    else onHiddenError();
  };
  return (
    <form class="stack" onSubmit={submit} noValidate>
      <Field name="title" label="studio.field.title" error={wrong.title && 'studio.err.title'}>
        {(control) => (
          <input
            {...control}
            autofocus
            autocomplete="off"
            maxLength={TITLE_MAX}
            placeholder={t('studio.field.titleHint')}
            value={form.title}
            onInput={(event) => setForm({ ...form, title: event.currentTarget.value })}
          />
        )}
      </Field>
      <div class="field-pair">
        <AmountField
          name="start"
          apiField="start_price"
          label="studio.field.start"
          error={wrong.start && 'studio.err.price'}
          currency={form.currency}
          value={form.start}
          onInput={(start) => setForm({ ...form, start })}
        />
        <DurationField
          name="duration"
          value={form.durationMs}
          onChange={(durationMs) => setForm({ ...form, durationMs })}
        />
      </div>
      {extra}
      <LevelField {...choice} onChange={(level) => setForm({ ...form, level })} />
      <p class="hint">
        {t('studio.add.inherited', {
          format: t(`studio.preset.${form.preset}`),
          step: step.ok ? money(step.minor, form.currency) : form.step,
        })}
      </p>
      {media}
      {status}
      <ErrorLine problem={action.problem} />
      <button type="submit" class="button big" disabled={action.isBusy}>
        {t('studio.add.submit')}
      </button>
      <button
        type="button"
        class="button soft"
        disabled={action.isBusy}
        data-testid="add-another"
        onClick={(event) => submit(event, true)}
      >
        {t('prepare.addAnother')}
      </button>
    </form>
  );
}

/** The seller's drafts that are in no show, by title. */
async function listFreeDrafts(seller: string, signal: AbortSignal): Promise<Auction[]> {
  const [{ items }, shows] = await Promise.all([
    listAuctions({ states: 'draft', seller, hat: 'seller', signal }),
    listOwnShows(signal),
  ]);
  const taken = new Set(shows.flatMap(({ lots }) => lots.map(({ auction }) => auction)));
  const byTitle = new Intl.Collator(locale.peek(), { numeric: true });
  return items.filter(({ id }) => !taken.has(id)).toSorted((a, b) => byTitle.compare(a.title, b.title));
}

function Drafts({ room, show }: { room: ShowRoom; show: Show }): VNode {
  const action = useAction();
  const [query, setQuery] = useState('');
  const { data: drafts, hasFailed } = usePolling(DRAFTS_POLL_MS, (signal) => listFreeDrafts(show.seller, signal), [
    show.id,
  ]);
  const [before] = useState(() => new Set(show.lots.map(({ auction }) => auction)));
  if (!drafts) return hasFailed ? <WarningBanner text={t('reason.unavailable')} /> : <SkeletonRows />;
  const available = drafts.filter(({ id }) => !show.lots.some(({ auction }) => auction === id));
  const found = searchLots(available, query);
  const addable = found.filter((listing) => isAtLeast(levelOf(listing), show.bidder_level));
  const suffixed = show.lots.filter(({ auction, label }) => !before.has(auction) && /-\d+$/.test(label ?? ''));
  return (
    <div class="queue">
      <ErrorLine problem={action.problem} />
      {available.length > 0 && <p class="hint">{t('studio.add.keepsNumber')}</p>}
      {suffixed.length > 0 && (
        <div class="banner warn" role="status" data-testid="check-tags">
          <strong>{t('studio.add.checkTags')}</strong>
          <ul>
            {suffixed.map(({ auction, title }) => (
              <li key={auction}>{`${t('show.lot', { n: lotNumber(show, auction) ?? '' })}: ${title}`}</li>
            ))}
          </ul>
        </div>
      )}
      {(available.length >= SEARCHABLE_LOTS || query !== '') && <LotSearch query={query} onInput={setQuery} />}
      {addable.length > 1 && (
        <GuardedButton
          class="button big soft"
          data-testid="add-all-drafts"
          aria-disabled={action.isBusy}
          onClick={() => action.isBusy || action.run(() => queueDrafts(room, addable))}
        >
          {t('studio.add.all', { n: addable.length })}
        </GuardedButton>
      )}
      {available.length === 0 && <p class="empty">{t('studio.add.noDrafts')}</p>}
      {available.length > 0 && found.length === 0 && <NoMatch />}
      <ul>
        {found.map((listing, index) => (
          <li key={listing.id} class="queue-row" data-draft={listing.id}>
            <div class="queue-lot">
              <span class="thumb">
                <Cover id={listing.id} draft />
              </span>
              <span class="queue-text">
                <strong class="truncate">{listing.title}</strong>
                <span class="truncate">{termsLine(listing)}</span>
              </span>
            </div>
            {addable.includes(listing) ? (
              <GuardedButton
                meaning={index}
                class="button small soft"
                aria-label={`${t('studio.add.one')}: ${listing.title}`}
                onClick={() => action.run(async () => room.changed(await addLot(show.id, listing.id)))}
              >
                {t('studio.add.one')}
              </GuardedButton>
            ) : (
              <span class="hint">{t('level.belowShow')}</span>
            )}
          </li>
        ))}
      </ul>
    </div>
  );
}
