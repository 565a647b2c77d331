/** The list in which a seller appoints and removes a room's chat moderators. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { chatRules, listNames } from '../../net/api';
import type { Channel } from '../../state/channel';
import { findNames } from '../../state/names';
import { setModerator } from '../carryover';
import { ListEditor } from './listeditor';

/** `previous` is an earlier show, whose moderators are suggested. */
export function Moderators({ room, previous }: { room: Channel; previous?: string | undefined }): VNode {
  const [earlier, setEarlier] = useState<string[]>([]);
  const current = room.feed.value.house?.moderators ?? [];
  const suggested = earlier.filter((id) => !current.includes(id));
  useEffect(() => {
    if (previous)
      chatRules(previous, room.hat).then(
        ({ moderators }) => setEarlier(moderators),
        () => undefined,
      );
  }, [previous, room]);
  useEffect(() => void findNames([...current, ...earlier], listNames), [current.join(), earlier]);
  return (
    <div data-testid="moderators">
      <ListEditor
        inputId="moderator-name"
        label={t('moderators.name')}
        hint={`${t('moderators.hint')} ${t('lists.scope')}`}
        values={current}
        suggested={suggested}
        suggestedLabel={t('moderators.previous')}
        onChange={(who, appoints) => setModerator(room, who, appoints)}
      />
    </div>
  );
}
