/** The state of a form that edits a stored record, which somebody else may change meanwhile. */
import { useRef, useState } from 'preact/hooks';
import { type Change, isSame, mergeDrafts } from '../core/merge';
import type { Problem } from '../core/types';
import { isOutdatedWrite } from '../net/precondition';
import { useSingleAction } from './action';

interface EditorOptions<R, D> {
  /** The record when the form opens. Later values are ignored, so give the form a `key` to start over. */
  record: R;
  /** The form's values, one member for each field. It must be pure: drafts are compared and merged by member. */
  toDraft: (record: R) => D;
  /** Reads the current record, after a write was refused as outdated. */
  load: () => Promise<R>;
}

export interface Conflict<D> {
  before: D;
  after: D;
  changes: Change<D>[];
}

export interface Editor<R, D> {
  /** The record on which the draft is based. */
  shown: R;
  draft: D;
  change: (fields: Partial<D>) => void;
  isEdited: boolean;
  isBusy: boolean;
  problem: Problem | undefined;
  conflict: Conflict<D> | undefined;
  /**
   * Calls `write`, which sends the version of the record that it is given and returns the saved record. After a 412, the
   * draft keeps the user's changes and takes the others, and `conflict` lists those. If no field of the form differs,
   * `write` is called once more with the current record.
   */
  save: (write: (shown: R) => Promise<R>, onSaved?: (saved: R) => void) => void;
}

export function useEditor<R, D extends object>({ record, toDraft, load }: EditorOptions<R, D>): Editor<R, D> {
  const [state, setState] = useState(() => ({ shown: record, draft: toDraft(record) }));
  const [conflict, setConflict] = useState<Conflict<D> | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  // The user can go on typing while a request is in flight.
  const latest = useRef(state);
  const update = (next: typeof state): void => setState((latest.current = next));

  const recover = async (write: (shown: R) => Promise<R>): Promise<R | undefined> => {
    const current = await load();
    const [before, after] = [toDraft(latest.current.shown), toDraft(current)];
    const { merged, changes } = mergeDrafts(before, latest.current.draft, after);
    if (changes.length === 0) return write(current);
    update({ shown: current, draft: merged });
    setConflict({ before, after, changes });
    return undefined;
  };
  const save: Editor<R, D>['save'] = (write, onSaved) =>
    run(async () => {
      const { shown, draft: sent } = latest.current;
      const saved = await write(shown).catch((caught: unknown) =>
        isOutdatedWrite(caught) ? recover(write) : Promise.reject(caught),
      );
      if (saved === undefined) return;
      update({ shown: saved, draft: mergeDrafts(sent, latest.current.draft, toDraft(saved)).merged });
      setConflict(undefined);
      // After the render, so that `onSaved` can leave the page without a question.
      await new Promise((rendered) => setTimeout(rendered));
      onSaved?.(saved);
    });
  return {
    ...state,
    change: (fields) => update({ ...latest.current, draft: { ...latest.current.draft, ...fields } }),
    isEdited: !isSame(state.draft, toDraft(state.shown)),
    isBusy,
    problem,
    conflict,
    save,
  };
}
