/** Dialogs that edit a listing or a show. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { levelChoice } from '../../core/bidders';
import { type Body, formOf, TITLE_MAX } from '../../core/draft';
import type { Show } from '../../core/show';
import type { Auction } from '../../core/types';
import { t } from '../../i18n';
import { editAuction } from '../../net/listings';
import { isOperator } from '../../net/session';
import { createShow, editShow } from '../../net/studio';
import { useAction } from '../../state/action';
import { categoryName, useCategories } from '../../state/catalog';
import { useOwnIdentity } from '../../state/sellersetup';
import { Dialog, Sheet } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { Field, localDateTime } from './fields';
import { LevelField, useOfferedLevels } from './level';
import { ListingForm } from './listingform';
import { MediaEditor } from './media';
import { saveWithZone, useRepeat } from './repeat';

const SHOW_DESCRIPTION_MAX = 1_000;

interface ListingEditorProps {
  auction: Auction;
  onSaved: (auction: Auction) => void;
  onClose: () => void;
  title?: string;
  /** Resolves to whether to save. */
  confirm?: (body: Body) => Promise<boolean>;
  /** Shown above the form. */
  children?: ComponentChildren;
}

export function ListingEditor({
  auction,
  onSaved,
  onClose,
  title = t('studio.edit'),
  confirm,
  children,
}: ListingEditorProps): VNode {
  // Saving replaces the version that was opened, so a change from another device is never overwritten.
  const [original] = useState(auction);
  const [form, setForm] = useState(() => formOf(original));
  const save = async (body: Body) => {
    if (confirm && !(await confirm(body))) return;
    onSaved(await editAuction(original.id, original.version, { ...body, relist_of: original.relist_of ?? null }));
    onClose();
  };
  return (
    <Sheet title={title} class="form-sheet" onClose={onClose}>
      {children}
      <ListingForm
        form={form}
        onChange={setForm}
        original={original}
        media={<MediaEditor owner={original.id} />}
        submitLabel="ui.save"
        onSubmit={save}
      />
    </Sheet>
  );
}

interface ShowEditorProps {
  show?: Show;
  hasCover?: boolean;
  onSaved: (show: Show) => void;
  onClose: () => void;
}

/** Creates a show, or edits `show`. `hasCover` adds the editor of its cover. */
export function ShowEditor({ show, hasCover = false, onSaved, onClose }: ShowEditorProps): VNode {
  const [title, setTitle] = useState(show?.title ?? '');
  const [description, setDescription] = useState(show?.description ?? '');
  const [startAt, setStartAt] = useState(localDateTime(show?.start_at_ms));
  const [chosen, choose] = useState(show?.bidder_level ?? undefined);
  const [category, setCategory] = useState(show?.category ?? '');
  const categories = useCategories();
  const offered = useOfferedLevels();
  // Editing a show that has no level must not give it one.
  const keepsNoLevel = show !== undefined && chosen === undefined;
  const choice = levelChoice(offered, keepsNoLevel ? offered[0] : chosen);
  const [wasSubmitted, setWasSubmitted] = useState(false);
  const action = useAction();
  const isLocked = useOwnIdentity().data?.standing === 'suspended' && !isOperator.value;
  const repeat = useRepeat(show, startAt !== '');
  const startAtMs = new Date(startAt).getTime();
  const lacksTitle = title.trim() === '';
  const isPast = startAtMs < Date.now() && startAt !== localDateTime(show?.start_at_ms);
  const submit = (event: Event) => {
    event.preventDefault();
    setWasSubmitted(true);
    if (lacksTitle || isPast) return;
    const details = {
      title: title.trim(),
      description: description.trim(),
      category,
      ...(startAt !== '' && { start_at_ms: startAtMs }),
      ...repeat.details,
      ...(!keepsNoLevel && choice.level && { bidder_level: choice.level }),
    };
    action.run(async () => {
      onSaved(await saveWithZone(details, (body) => (show ? editShow(show.id, body) : createShow(body))));
      onClose();
    });
  };
  return (
    <Dialog
      title={t(show ? 'studio.show.edit' : 'studio.show.new')}
      class="form-sheet"
      testId="show-form"
      onClose={onClose}
    >
      <form class="stack" onSubmit={submit} noValidate>
        <Field
          name="show-title"
          label="studio.field.title"
          error={wasSubmitted && lacksTitle ? 'studio.err.title' : undefined}
        >
          {(control) => (
            <input
              {...control}
              autofocus
              autocomplete="off"
              maxLength={TITLE_MAX}
              placeholder={t('studio.show.titleHint')}
              value={title}
              onInput={(event) => setTitle(event.currentTarget.value)}
            />
          )}
        </Field>
        <Field name="show-description" label="studio.field.description">
          {(control) => (
            <textarea
              {...control}
              rows={3}
              maxLength={SHOW_DESCRIPTION_MAX}
              value={description}
              onInput={(event) => setDescription(event.currentTarget.value)}
            />
          )}
        </Field>
        {categories.length > 0 && (
          <Field name="show-category" label="prepare.category">
            {(control) => (
              <select {...control} value={category} onChange={(event) => setCategory(event.currentTarget.value)}>
                <option value="">{t('prepare.noCategory')}</option>
                {categories.map((one) => (
                  <option key={one.id} value={one.id}>
                    {categoryName(one)}
                  </option>
                ))}
              </select>
            )}
          </Field>
        )}
        <Field
          name="show-start"
          label="studio.show.startAt"
          hint={isLocked ? 'studio.show.startAtLocked' : 'studio.show.startAtHint'}
          error={isPast ? 'studio.err.past' : undefined}
        >
          {(control) => (
            <input
              {...control}
              type="datetime-local"
              disabled={isLocked && startAt === ''}
              value={startAt}
              onInput={(event) => setStartAt(event.currentTarget.value)}
            />
          )}
        </Field>
        {repeat.field}
        <LevelField {...choice} onChange={choose} />
        {show && hasCover && (
          <fieldset class="form-section">
            <legend>{t('goods.cover')}</legend>
            <MediaEditor owner={show.id} />
          </fieldset>
        )}
        <div class="form-footer">
          <ErrorLine problem={action.problem} />
          <button type="submit" class="button" disabled={action.isBusy}>
            {t(show ? 'ui.save' : 'studio.show.create')}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
