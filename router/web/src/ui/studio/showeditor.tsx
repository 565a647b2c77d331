/** The dialog that creates or edits a show. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type BidderLevel, levelChoice } from '../../core/bidders';
import { TITLE_MAX } from '../../core/draft';
import type { Show } from '../../core/show';
import { t, when } from '../../i18n';
import { isOperator } from '../../net/session';
import { createShow, editShow, getOwnShow, type ShowDetails } from '../../net/studio';
import { type Category, categoryName, useCategories } from '../../state/catalog';
import { Creation } from '../../state/creation';
import { useEditor } from '../../state/editor';
import { useOwnIdentity } from '../../state/sellersetup';
import type { FieldLabels } from '../kit/conflict';
import { Dialog } from '../kit/dialog';
import { EditorStatus } from '../kit/editorstatus';
import { Field, localDateTime } from './fields';
import { LevelField, useOfferedLevels } from './level';
import { MediaEditor } from './media';
import { saveWithZone, useRepeat } from './repeat';

const SHOW_DESCRIPTION_MAX = 1_000;

interface ShowDraft {
  title: string;
  description: string;
  category: string;
  startAt: string;
  level: BidderLevel | undefined;
  /** Only the seller's change, because the stored setting is not part of a `Show`. */
  repeats: boolean | undefined;
}

const draftOf = (show: Show | undefined): ShowDraft => ({
  title: show?.title ?? '',
  description: show?.description ?? '',
  category: show?.category ?? '',
  startAt: localDateTime(show?.start_at_ms),
  level: show?.bidder_level ?? undefined,
  repeats: undefined,
});

/** A field that was left alone keeps its exact value: the form drops surrounding spaces, and the start's seconds. */
function detailsOf({ title, description, category, startAt }: ShowDraft, shown: Show | undefined): ShowDetails {
  const before = draftOf(shown);
  const startAtMs = startAt === before.startAt ? shown?.start_at_ms : new Date(startAt).getTime();
  return {
    title: title === before.title ? title : title.trim(),
    description: description === before.description ? description : description.trim(),
    category,
    ...(startAt !== '' && startAtMs != null && { start_at_ms: startAtMs }),
  };
}

const labels = (categories: Category[]): FieldLabels<ShowDraft> => ({
  title: t('studio.field.title'),
  description: t('studio.field.description'),
  category: [t('prepare.category'), (id) => categories.filter((one) => one.id === id).map(categoryName)[0] ?? id],
  startAt: [t('studio.scheduleAt'), (startAt) => startAt && when(new Date(startAt).getTime())],
  repeats: t('studio.show.repeat'),
  level: [t('level.label'), (level) => (level ? t(`level.${level}`) : '')],
});

interface ShowEditorProps {
  show?: Show;
  hasCover?: boolean;
  onSaved: (show: Show) => void;
  onClose: () => void;
}

/** Creates a show, or edits `show`. `hasCover` adds the editor of its cover. */
export function ShowEditor({ show, hasCover = false, onSaved, onClose }: ShowEditorProps): VNode {
  const editor = useEditor({ record: show, toDraft: draftOf, load: async () => show && getOwnShow(show.id) });
  const { title, description, category, startAt, level: chosen } = editor.draft;
  const categories = useCategories();
  const offered = useOfferedLevels();
  // Editing a show that has no level must not give it one.
  const keepsNoLevel = show !== undefined && chosen === undefined;
  const choice = levelChoice(offered, keepsNoLevel ? offered[0] : chosen);
  const [creation] = useState(() => new Creation(createShow, editShow));
  const [wasSubmitted, setWasSubmitted] = useState(false);
  const isLocked = useOwnIdentity().data?.standing === 'suspended' && !isOperator.value;
  const isNewStart = startAt !== draftOf(editor.shown).startAt;
  const repeat = useRepeat(show, {
    hasStart: startAt !== '',
    isNewStart,
    chosen: editor.draft.repeats,
    onChoose: (repeats) => editor.change({ repeats }),
  });
  const lacksTitle = title.trim() === '';
  const isPast = isNewStart && new Date(startAt).getTime() < Date.now();
  const submit = (event: Event) => {
    event.preventDefault();
    setWasSubmitted(true);
    if (lacksTitle || isPast) return;
    const level = !keepsNoLevel && choice.level && { bidder_level: choice.level };
    const write = (shown: Show | undefined) =>
      saveWithZone({ ...detailsOf(editor.draft, shown), ...repeat.details, ...level }, (body) =>
        shown ? editShow(shown, body) : creation.submit(body),
      );
    editor.save(write, (saved) => {
      if (saved) onSaved(saved);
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
          apiField="title"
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
              onInput={(event) => editor.change({ title: event.currentTarget.value })}
            />
          )}
        </Field>
        <Field name="show-description" apiField="description" label="studio.field.description">
          {(control) => (
            <textarea
              {...control}
              rows={3}
              maxLength={SHOW_DESCRIPTION_MAX}
              value={description}
              onInput={(event) => editor.change({ description: event.currentTarget.value })}
            />
          )}
        </Field>
        {categories.length > 0 && (
          <Field name="show-category" apiField="category" label="prepare.category">
            {(control) => (
              <select
                {...control}
                value={category}
                onChange={(event) => editor.change({ category: event.currentTarget.value })}
              >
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
          apiField="start_at_ms"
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
              onInput={(event) => editor.change({ startAt: event.currentTarget.value })}
            />
          )}
        </Field>
        {repeat.field}
        <LevelField {...choice} onChange={(level) => editor.change({ level })} />
        {show && hasCover && (
          <fieldset class="form-section">
            <legend>{t('goods.cover')}</legend>
            <MediaEditor owner={show.id} />
          </fieldset>
        )}
        <div class="form-footer">
          <EditorStatus editor={editor} labels={labels(categories)} />
          <button type="submit" class="button" disabled={editor.isBusy}>
            {t(show ? 'ui.save' : 'studio.show.create')}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
