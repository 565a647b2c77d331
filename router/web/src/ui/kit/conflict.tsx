/** Lists the changes that others made to a record while the user was editing it. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { isSame, linesOnlyIn } from '../../core/merge';
import { t } from '../../i18n';
import type { Conflict, Editor } from '../../state/editor';
import '../../styles/conflict.css';

/** Each field's label, with a function that puts its value into words if it is not plain text, a number or a switch. */
export type FieldLabels<D> = {
  [K in keyof D]-?: string | [label: string, describe: (value: D[K], draft: D) => string];
};

function describe(value: unknown): string {
  if (typeof value === 'boolean') return t(value ? 'conflict.on' : 'conflict.off');
  if (typeof value !== 'object' || value === null) return String(value ?? '');
  const parts = Object.values(value).map(describe).filter(Boolean);
  return parts.join(Array.isArray(value) ? '\n' : ' · ');
}

interface ConflictProps<D> {
  conflict: Conflict<D>;
  editor: Pick<Editor<unknown, D>, 'draft' | 'change'>;
  labels: FieldLabels<D>;
}

export function ConflictNotice<D>({ conflict, editor, labels }: ConflictProps<D>): VNode {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    element.current?.focus({ preventScroll: true });
    element.current?.scrollIntoView({ block: 'center' });
  }, [conflict]);
  const { before, after, changes } = conflict;
  return (
    <div ref={element} class="banner warn conflict" role="alert" tabIndex={-1} data-testid="conflict">
      <strong>{t('conflict.title')}</strong>
      <p>{t('conflict.text')}</p>
      {changes.map(({ field, isContested }) => {
        const entry: FieldLabels<D>[keyof D] = labels[field];
        const [label, inWords] = typeof entry === 'string' ? [entry, describe] : entry;
        const [was, now] = [inWords(before[field], before), inWords(after[field], after)];
        // Of a long text or a list, only the lines that differ are shown, unless they were only reordered.
        const [removed, added] = [linesOnlyIn(was, now), linesOnlyIn(now, was)];
        const texts = removed || added ? { before: removed, after: added } : { before: was, after: now };
        return (
          <div key={field} class="conflict-field">
            <strong>{label}</strong>
            <dl>
              {(['before', 'after'] as const).flatMap((side) => [
                <dt key={side}>{t(`conflict.${side}`)}</dt>,
                <dd key={`${side} text`}>{texts[side] || t('conflict.empty')}</dd>,
              ])}
            </dl>
            {isContested && !isSame(editor.draft[field], after[field]) && (
              <>
                <p>{t('conflict.both')}</p>
                <button
                  type="button"
                  class="button soft small"
                  onClick={() => editor.change({ ...editor.draft, [field]: after[field] })}
                >
                  {t('conflict.takeTheirs')}
                </button>
              </>
            )}
          </div>
        );
      })}
    </div>
  );
}
