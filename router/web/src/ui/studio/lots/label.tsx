/** The field for a seller's own lot number. It can be saved alone, which leaves the draft untouched. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { type Lot, lotNumber, type Show } from '../../../core/show';
import { t } from '../../../i18n';
import { getOwnShow, labelLot } from '../../../net/studio';
import { useEditor } from '../../../state/editor';
import type { ShowRoom } from '../../../state/show';
import { EditorStatus } from '../../kit/editorstatus';
import { Field } from '../fields';

const LABEL_MAX = 12;

interface LabelField {
  field: VNode;
  /** Calls `onSaved` once the label is stored, or at once if it is unchanged. */
  save: (onSaved?: () => void) => void;
}

export function useLabelField(room: ShowRoom, show: Show, { auction }: Lot): LabelField {
  const editor = useEditor({
    record: show,
    toDraft: (record: Show) => ({ label: lotNumber(record, auction) ?? '' }),
    load: () => getOwnShow(show.id),
  });
  const input = useRef<HTMLInputElement>(null);
  const isRefused = ['invalid', 'label_taken'].includes(editor.problem?.code ?? '');
  useEffect(() => {
    if (isRefused) input.current?.focus();
  }, [editor.problem]);
  const save: LabelField['save'] = (onSaved) => {
    if (!editor.isEdited) return onSaved?.();
    editor.save(
      (shown) => labelLot(shown, auction, editor.draft.label.trim() || null),
      (saved) => {
        room.changed(saved);
        onSaved?.();
      },
    );
  };
  const submit = (event: Event) => {
    event.preventDefault();
    save();
  };
  const field = (
    <form onSubmit={submit} noValidate>
      <Field
        name="label"
        label="studio.label"
        hint="studio.label.hint"
        error={isRefused ? 'studio.label.refused' : undefined}
      >
        {(control) => (
          <div class="field-pair">
            <input
              {...control}
              ref={input}
              type="text"
              autocomplete="off"
              maxLength={LABEL_MAX}
              value={editor.draft.label}
              onInput={(event) => editor.change({ label: event.currentTarget.value })}
            />
            <button type="submit" class="button soft" aria-disabled={!editor.isEdited}>
              {t('studio.label.save')}
            </button>
          </div>
        )}
      </Field>
      <EditorStatus
        editor={isRefused ? { ...editor, problem: undefined } : editor}
        labels={{ label: t('studio.label') }}
      />
    </form>
  );
  return { field, save };
}
