/** The list in which a seller appoints and removes a room's chat moderators. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { t } from '../../i18n';
import { chatRules, findHandle, ignoreNotFound, listNames } from '../../net/api';
import { useSingleAction } from '../../state/action';
import type { Channel } from '../../state/channel';
import { findNames, hearNames } from '../../state/names';
import { setModerator } from '../carryover';
import { Close, Plus } from '../icons';
import { ErrorLine } from '../kit/states';
import { personName } from '../log';

/** Resolves `@name`, a profile's link or a user id. */
export async function findUser(text: string): Promise<string | undefined> {
  const name = text
    .trim()
    .replace(/^.*\/u\/([^/?#]+).*$/, '$1')
    .replace(/^@/, '');
  if (isMember(name) || isGuest(name)) return name;
  const found = await findHandle(name.toLowerCase()).catch(ignoreNotFound);
  if (found) hearNames({ [found.id]: found.name });
  return found?.id;
}

/** `previous` is an earlier show, whose moderators are suggested. */
export function Moderators({ room, previous }: { room: Channel; previous?: string | undefined }): VNode {
  const [text, setText] = useState('');
  const [isUnknown, setIsUnknown] = useState(false);
  const [earlier, setEarlier] = useState<string[]>([]);
  const action = useSingleAction();
  const current = room.feed.value.house?.hosts ?? [];
  const suggested = earlier.filter((id) => !current.includes(id));
  useEffect(() => {
    if (previous)
      chatRules(previous, room.hat).then(
        ({ hosts }) => setEarlier(hosts),
        () => undefined,
      );
  }, [previous, room]);
  useEffect(() => void findNames([...current, ...earlier], listNames), [current.join(), earlier]);
  const set = (who: string, is: boolean): Promise<unknown> => setModerator(room, who, is);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (text.trim().replace('@', '') === '') return;
    action.run(async () => {
      const who = await findUser(text);
      setIsUnknown(who === undefined);
      if (who === undefined) return;
      await set(who, true);
      setText('');
    });
  };
  const chip = (id: string, appoints: boolean): VNode => {
    const name = personName(id, undefined);
    return (
      <button
        key={id}
        type="button"
        class="chip"
        disabled={action.isBusy}
        onClick={() => action.run(() => set(id, appoints))}
        aria-label={t(appoints ? 'moderators.appoint' : 'moderators.remove', { name })}
      >
        {name}
        {appoints ? <Plus /> : <Close />}
      </button>
    );
  };
  const failure = action.problem?.code === 'limit' ? t('lists.full') : action.error;
  const error = isUnknown ? t('moderators.unknown') : failure;
  return (
    <form class="field" data-testid="moderators" onSubmit={submit}>
      <label for="moderator-name">{t('moderators.name')}</label>
      <div class="row">
        <input
          id="moderator-name"
          autocomplete="off"
          autocapitalize="none"
          aria-describedby="moderator-hint"
          aria-invalid={isUnknown}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <button type="submit" class="button soft" aria-disabled={action.isBusy}>
          {t('moderators.add')}
        </button>
      </div>
      <p class="hint" id="moderator-hint">
        {t('moderators.hint')} {t('lists.scope')}
      </p>
      <ErrorLine text={error} />
      {current.length > 0 && <div class="lever-row">{current.map((id) => chip(id, false))}</div>}
      {suggested.length > 0 && (
        <div class="lever-row">
          <span class="hint">{t('moderators.previous')}</span>
          {suggested.map((id) => chip(id, true))}
        </div>
      )}
    </form>
  );
}
