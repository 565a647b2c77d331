/** The account page's public profile form and its list of followed sellers. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { href } from '../../core/routes';
import type { Account } from '../../core/types';
import { t } from '../../i18n';
import { renameMe, takeHandle } from '../../net/account';
import { listFollowing, saveBio } from '../../net/social';
import { useSingleAction } from '../../state/action';
import { confirmName } from '../../state/newaccount';
import { usePaged } from '../../state/paged';
import { FollowButton } from '../follow';
import { Avatar } from '../kit/avatar';
import { submitted } from '../kit/forms';
import { userName } from '../kit/names';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';

const HANDLE = /^(?:[a-z][a-z0-9_]{2,19})?$/;

export function ProfileForm({
  me,
  bio,
  onSaved,
}: {
  me: Account;
  bio: string;
  onSaved: (saved: { me: Account; bio: string }) => void;
}): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [isHandleInvalid, setHandleInvalid] = useState(false);
  const submit = (event: Event) => {
    const value = submitted(event);
    const handle = value('handle').replace(/^@/, '').toLowerCase();
    setHandleInvalid(!HANDLE.test(handle));
    if (!HANDLE.test(handle)) return;
    run(async () => {
      // The handle goes first, because it is the change that is likely to be refused.
      let saved = handle === (me.handle ?? '') ? me : await takeHandle(handle || null);
      if (value('name') !== me.name) saved = await renameMe(value('name'));
      if (value('bio') !== bio) await saveBio(value('bio'));
      confirmName();
      onSaved({ me: saved, bio: value('bio') });
      toast(t('ui.saved'));
    });
  };
  const isTaken = problem?.code === 'handle_taken';
  return (
    <form class="panel stack" data-testid="profile-form" onSubmit={submit}>
      <h2>{t('me.profile')}</h2>
      <div class="field">
        <label for="me-name">{t('signin.name')}</label>
        <input
          id="me-name"
          name="name"
          autocomplete="nickname"
          required
          maxLength={40}
          defaultValue={me.name}
          aria-describedby="me-name-hint"
        />
        <p class="hint" id="me-name-hint">
          {t('me.nameHint')}
        </p>
      </div>
      <div class="field">
        <label for="me-handle">{t('me.handle')}</label>
        <input
          id="me-handle"
          name="handle"
          autocomplete="username"
          autocapitalize="none"
          spellcheck={false}
          maxLength={21}
          defaultValue={me.handle ?? ''}
          aria-invalid={isHandleInvalid || isTaken}
          aria-describedby="me-handle-hint"
        />
        <p class={isHandleInvalid || isTaken ? 'field-error' : 'hint'} id="me-handle-hint" aria-live="polite">
          {t(isTaken ? 'me.handleTaken' : 'me.handleHint')}
        </p>
      </div>
      <label class="field">
        {t('me.bio')}
        <textarea id="me-bio" name="bio" rows={3} maxLength={300} defaultValue={bio} />
      </label>
      {!isTaken && <ErrorLine problem={problem} />}
      <p>
        <button type="submit" class="button" aria-disabled={isBusy}>
          {t('ui.save')}
        </button>
      </p>
    </form>
  );
}

export function FollowedSellers(): VNode {
  const list = usePaged(listFollowing);
  return (
    <section class="panel followed">
      <h2>{t('follow.following')}</h2>
      {list.items?.length === 0 && <p class="muted small">{t('me.followingNone')}</p>}
      <ul>
        {list.items?.map(({ id, name }) => (
          <li key={id} class="setting">
            <Avatar id={id} name={userName(id, name)} photo />
            <a class="setting-text" href={href({ page: 'seller', id })}>
              {userName(id, name)}
            </a>
            <FollowButton seller={id} known small />
          </li>
        ))}
      </ul>
      <PageEnd list={list} />
    </section>
  );
}
