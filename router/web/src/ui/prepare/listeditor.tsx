/** Edits a list of people or words: a field that adds an entry, and a chip for each entry and each suggestion. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { t } from '../../i18n';
import { findHandle, ignoreNotFound } from '../../net/api';
import { useSingleAction } from '../../state/action';
import { hearNames as rememberNames } from '../../state/names';
import { Close, Plus } from '../icons';
import { ErrorLine } from '../kit/states';
import { personName } from '../log';

const WORD_MAX = 30;
const REFUSALS = { limit: 'lists.full', wrong_phase: 'lists.isBarred' } as const;

/** Resolves `@name`, a profile's link or a user id. */
async function findUser(text: string): Promise<string | undefined> {
  const name = text
    .trim()
    .replace(/^.*\/u\/([^/?#]+).*$/, '$1')
    .replace(/^@/, '');
  if (isMember(name) || isGuest(name)) return name;
  const found = await findHandle(name.toLowerCase()).catch(ignoreNotFound);
  if (found) rememberNames({ [found.id]: found.name });
  return found?.id;
}

interface ListEditorProps {
  inputId: string;
  label: string;
  hint: string;
  isWords?: boolean;
  values: string[];
  suggested: string[];
  /** Says where the suggestions come from. */
  suggestedLabel: string;
  onChange: (value: string, isListed: boolean) => Promise<unknown>;
}

export function ListEditor(props: ListEditorProps): VNode {
  const { inputId, label, hint, isWords = false, values, suggested, suggestedLabel, onChange } = props;
  const [text, setText] = useState('');
  const [isUnknown, setIsUnknown] = useState(false);
  const { isBusy, problem, run } = useSingleAction();
  const submit = (event: Event): void => {
    event.preventDefault();
    if (text.trim().replace('@', '') === '') return;
    run(async () => {
      const value = isWords ? text : await findUser(text);
      setIsUnknown(value === undefined);
      if (value === undefined) return;
      await onChange(value, true);
      // The next entry may have been typed meanwhile.
      setText((current) => (current === text ? '' : current));
    });
  };
  const chip = (value: string, adds: boolean): VNode => {
    const name = isWords ? value : personName(value, undefined);
    const action = t(adds ? 'lists.add' : 'lists.remove', { name });
    const toggle = (): void => run(() => onChange(value, adds));
    return (
      <button key={value} type="button" class="chip" aria-label={action} aria-disabled={isBusy} onClick={toggle}>
        {name}
        {adds ? <Plus /> : <Close />}
      </button>
    );
  };
  const refusal = Object.entries(REFUSALS).find(([code]) => code === problem?.code)?.[1];
  const error = isUnknown ? 'moderators.unknown' : refusal;
  return (
    <form class="field" onSubmit={submit}>
      <span hidden data-unsaved={String(text.trim() !== '')} />
      <label for={inputId}>{label}</label>
      <div class="row">
        <input
          id={inputId}
          autocomplete="off"
          autocapitalize="none"
          maxLength={isWords ? WORD_MAX : undefined}
          aria-describedby={`${inputId}-hint`}
          aria-invalid={isUnknown}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <button type="submit" class="button soft" aria-disabled={isBusy}>
          {t('moderators.add')}
        </button>
      </div>
      <p class="hint" id={`${inputId}-hint`}>
        {hint}
      </p>
      <ErrorLine problem={problem} text={error && t(error)} />
      {values.length > 0 && <div class="lever-row">{values.map((value) => chip(value, false))}</div>}
      {suggested.length > 0 && <p class="hint">{suggestedLabel}</p>}
      {suggested.length > 0 && <div class="lever-row">{suggested.map((value) => chip(value, true))}</div>}
    </form>
  );
}
