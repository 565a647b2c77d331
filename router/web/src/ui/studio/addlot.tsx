/** Adds a lot to a show: from three fields, from the full listing form, or from the seller's drafts. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { isAtLeast, levelChoice, levelOf } from '../../core/bidders';
import { type Body, checkForm, nextLotForm, TITLE_MAX, type Wrong } from '../../core/draft';
import { parseMoney } from '../../core/money';
import type { Show } from '../../core/show';
import { money, t } from '../../i18n';
import { createAuction, deleteAuction, listAuctions } from '../../net/api';
import { addLot, listOwnShows } from '../../net/studio';
import { useAction } from '../../state/action';
import { type ListingDraft, useListingDraft } from '../../state/listing';
import { useLooks } from '../../state/looks';
import type { ShowRoom } from '../../state/show';
import { startUploads } from '../../state/uploads';
import { Cover } from '../cover';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { SkeletonRows } from '../kit/states';
import { termsLine } from './desk';
import { AmountField, DurationField, ErrorBanner, Field } from './fields';
import { LevelField, useOfferedLevels } from './level';
import { ListingForm } from './listingform';
import { MediaPicker } from './media';

const DEFAULT_DURATION_MS = 30_000;
const DRAFTS_POLL_MS = 10_000;
const MODES = ['quick', 'full', 'drafts'] as const;

export function AddLotDialog({ room, show, onClose }: { room: ShowRoom; show: Show; onClose: () => void }): VNode {
  const [mode, setMode] = useState<(typeof MODES)[number]>('quick');
  const draft = useListingDraft(show.id, DEFAULT_DURATION_MS);
  // If adding fails after the listing was created, the next attempt reuses it.
  const created = useRef<{ id: string; terms: string } | undefined>(undefined);
  const add = async (body: Body) => {
    const terms = JSON.stringify(body);
    if (created.current?.terms !== terms) {
      // The server refuses this if the earlier attempt did reach the show.
      if (created.current) void deleteAuction(created.current.id).catch(() => undefined);
      created.current = { id: (await createAuction(body)).id, terms };
    }
    const { id } = created.current;
    room.changed(await addLot(show.id, id));
    void startUploads(id, draft.files);
    draft.reset(nextLotForm(draft.form));
    onClose();
  };
  const media = <MediaPicker files={draft.files} onChange={draft.setFiles} />;
  return (
    <Dialog title={t('studio.addLot')} class="form-sheet" testId="add-lot-form" onClose={onClose}>
      <div class="segmented">
        {MODES.map((name) => <button key={name} type="button" aria-pressed={mode === name} data-mode={name} onClick={() => setMode(name)}>{t(`studio.add.${name}`)}</button>)}
      </div>
      {mode === 'quick' && <QuickForm show={show} draft={draft} media={media} onSubmit={add} onHiddenError={() => setMode('full')} />}
      {mode === 'full' && <ListingForm form={draft.form} onChange={draft.setForm} showLevel={show.bidder_level} media={media} submitLabel="studio.add.submit" onSubmit={add} />}
      {mode === 'drafts' && <Drafts room={room} show={show} />}
    </Dialog>
  );
}

interface QuickFormProps { show: Show; draft: ListingDraft; media: VNode; onSubmit: (body: Body) => Promise<void>; onHiddenError: () => void }

function QuickForm({ show, draft: { form, setForm }, media, onSubmit, onHiddenError }: QuickFormProps): VNode {
  const [wrong, setWrong] = useState<Wrong>({});
  const choice = levelChoice(useOfferedLevels(), form.level, show.bidder_level);
  const step = parseMoney(form.step, form.currency);
  const action = useAction();
  const submit = (event: Event) => {
    event.preventDefault();
    const checked = checkForm({ ...form, level: choice.level });
    setWrong(checked.ok ? {} : checked.wrong);
    if (checked.ok) action.run(() => onSubmit(checked.body));
    else if (checked.wrong.title || checked.wrong.start) document.getElementById(checked.wrong.title ? 'f-title' : 'f-start')?.focus();
    else onHiddenError();
  };
  return (
    <form class="stack" onSubmit={submit} noValidate>
      <Field name="title" label="studio.field.title" error={wrong.title && 'studio.err.title'}>
        {(control) => <input {...control} autofocus autocomplete="off" maxLength={TITLE_MAX} placeholder={t('studio.field.titleHint')} value={form.title} onInput={(event) => setForm({ ...form, title: event.currentTarget.value })} />}
      </Field>
      <div class="field-pair">
        <AmountField name="start" label="studio.field.start" error={wrong.start && 'studio.err.price'} currency={form.currency} value={form.start} onInput={(start) => setForm({ ...form, start })} />
        <DurationField name="duration" value={form.durationMs} onChange={(durationMs) => setForm({ ...form, durationMs })} />
      </div>
      <LevelField {...choice} onChange={(level) => setForm({ ...form, level })} />
      <p class="hint">{t('studio.add.inherited', { format: t(`studio.preset.${form.preset}`), step: step.ok ? money(step.minor, form.currency) : form.step })}</p>
      {media}
      <ErrorBanner text={action.error} />
      <button type="submit" class="button big" disabled={action.isBusy}>{t('studio.add.submit')}</button>
    </form>
  );
}

function Drafts({ room, show }: { room: ShowRoom; show: Show }): VNode {
  const action = useAction();
  const [drafts, , hasFailed] = useLooks(DRAFTS_POLL_MS, async (signal) => {
    const [{ items }, shows] = await Promise.all([listAuctions({ states: 'draft', seller: show.seller, hat: 'seller', signal }), listOwnShows(signal)]);
    const taken = new Set(shows.flatMap(({ lots }) => lots.map(({ auction }) => auction)));
    return items.filter(({ id }) => !taken.has(id));
  }, [show.id]);
  if (!drafts) return hasFailed ? <p class="banner warn" role="status">{t('reason.unavailable')}</p> : <SkeletonRows />;
  const available = drafts.filter(({ id }) => !show.lots.some(({ auction }) => auction === id));
  return (
    <div class="queue">
      <ErrorBanner text={action.error} />
      {available.length === 0 && <p class="empty">{t('studio.add.noDrafts')}</p>}
      <ul>
        {available.map((listing, index) => (
          <li key={listing.id} class="queue-row" data-draft={listing.id}>
            <div class="queue-lot">
              <span class="thumb"><Cover id={listing.id} draft /></span>
              <span class="queue-text"><strong class="truncate">{listing.title}</strong><span class="truncate">{termsLine(listing)}</span></span>
            </div>
            {isAtLeast(levelOf(listing), show.bidder_level)
              ? <GuardedButton meaning={index} class="button small soft" aria-label={`${t('studio.add.one')}: ${listing.title}`} onClick={() => action.run(async () => room.changed(await addLot(show.id, listing.id)))}>{t('studio.add.one')}</GuardedButton>
              : <span class="hint">{t('level.belowShow')}</span>}
          </li>
        ))}
      </ul>
    </div>
  );
}
