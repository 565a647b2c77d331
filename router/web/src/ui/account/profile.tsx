/** The account page's public profile form and its list of followed sellers. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { mergeDrafts } from '../../core/merge';
import { href } from '../../core/routes';
import type { Account } from '../../core/types';
import { t } from '../../i18n';
import { getMe, renameMe, takeHandle } from '../../net/account';
import { ignoreNotFound } from '../../net/api';
import type { Etag } from '../../net/precondition';
import { getSeller, listFollowing, saveBio } from '../../net/social';
import { useEditor } from '../../state/editor';
import { confirmName } from '../../state/newaccount';
import { usePaged } from '../../state/paged';
import { FollowButton } from '../follow';
import { Avatar } from '../kit/avatar';
import { textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { userName } from '../kit/names';
import { PageEnd } from '../kit/states';
import { toast } from '../kit/toast';

const HANDLE = /^(?:[a-z][a-z0-9_]{2,19})?$/;

export interface Profile {
  me: Account;
  bio: string;
  bioEtag: Etag;
}

export async function loadProfile(id: string): Promise<Profile> {
  const [me, seller] = await Promise.all([getMe(), getSeller(id).catch(ignoreNotFound)]);
  return { me, bio: seller?.bio ?? '', bioEtag: seller?.etag };
}

const toDraft = ({ me, bio }: Profile) => ({ name: me.name, handle: me.handle ?? '', bio });

type Draft = ReturnType<typeof toDraft>;

/** Saving takes several requests. After a failure, this is `shown` with those of the `sent` values that were stored. */
async function withSavedPart(shown: Profile, sent: Draft): Promise<Profile> {
  const current = await loadProfile(shown.me.id);
  const hasOthersChanges = mergeDrafts(toDraft(shown), sent, toDraft(current)).changes.length > 0;
  return hasOthersChanges ? shown : current;
}

export function ProfileForm({ profile, onSaved }: { profile: Profile; onSaved: (saved: Profile) => void }): VNode {
  const load = () => loadProfile(profile.me.id);
  const editor = useEditor({ record: profile, toDraft, load });
  const { draft, problem } = editor;
  const [isHandleInvalid, setHandleInvalid] = useState(false);
  const unfinished = useRef<Draft | undefined>(undefined);
  const submit = (event: Event) => {
    event.preventDefault();
    const [name, bio] = [draft.name.trim(), draft.bio.trim()];
    const handle = draft.handle.trim().replace(/^@/, '').toLowerCase();
    setHandleInvalid(!HANDLE.test(handle));
    if (!HANDLE.test(handle)) return;
    editor.change({ name, handle, bio });
    const write = async (record: Profile): Promise<Profile> => {
      const shown = unfinished.current ? await withSavedPart(record, unfinished.current) : record;
      unfinished.current = { name, handle, bio };
      // The handle goes first, because it is the change that is likely to be refused.
      const me = handle === (shown.me.handle ?? '') ? shown.me : await takeHandle(handle || null, shown.me.etag);
      if (name !== shown.me.name) await renameMe(name, me.etag);
      if (bio !== shown.bio) await saveBio(bio, shown.bioEtag);
      return load();
    };
    editor.save(write, (saved) => {
      unfinished.current = undefined;
      confirmName();
      onSaved(saved);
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
          {...textProps(editor, 'name')}
          autocomplete="nickname"
          required
          maxLength={40}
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
          {...textProps(editor, 'handle')}
          autocomplete="username"
          autocapitalize="none"
          spellcheck={false}
          maxLength={21}
          aria-invalid={isHandleInvalid || isTaken}
          aria-describedby="me-handle-hint"
        />
        <p class={isHandleInvalid || isTaken ? 'field-error' : 'hint'} id="me-handle-hint" aria-live="polite">
          {t(isTaken ? 'me.handleTaken' : 'me.handleHint')}
        </p>
      </div>
      <label class="field">
        {t('me.bio')}
        <textarea id="me-bio" {...textProps(editor, 'bio')} rows={3} maxLength={300} />
      </label>
      <EditorStatus
        editor={editor}
        labels={{ name: t('signin.name'), handle: t('me.handle'), bio: t('me.bio') }}
        error={isTaken ? '' : undefined}
      />
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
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
