/** What a form that uses `useEditor` shows above its Save button: a refusal, or the changes that others have made. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t, withStrings } from '../../i18n';
import type { Editor } from '../../state/editor';
import type { ConflictNotice, FieldLabels } from './conflict';
import { ErrorLine } from './states';

interface EditorStatusProps<R, D> {
  editor: Editor<R, D>;
  labels: FieldLabels<D>;
  /** Replaces the text of the refusal. */
  error?: string | undefined;
}

export function EditorStatus<R, D>({ editor, labels, error }: EditorStatusProps<R, D>): VNode {
  const { conflict } = editor;
  const [notice, setNotice] = useState<{ View?: typeof ConflictNotice } | undefined>(undefined);
  useEffect(() => {
    if (!conflict) return;
    withStrings(import('./conflict'), 'forms').then(
      (module) => setNotice({ View: module.ConflictNotice }),
      () => setNotice({}),
    );
  }, [conflict]);
  return (
    <>
      <span hidden data-unsaved={String(editor.isEdited)} />
      {conflict && notice?.View && <notice.View conflict={conflict} editor={editor} labels={labels} />}
      {conflict && notice && !notice.View && <ErrorLine text={t('reason.stale')} />}
      <ErrorLine problem={editor.problem} text={error} />
    </>
  );
}
