/** An account's roles. Only operators can change them. */
import type { ComponentChildren, VNode } from 'preact';
import type { Account } from '../../core/types';
import { t } from '../../i18n';
import { isOperator, users } from '../../net/session';
import { lookUp, updateUser } from '../../net/staff';
import { useEditor } from '../../state/editor';
import { byKey, checkboxProps } from '../kit/controls';
import { confirmAction } from '../kit/dialog';
import { EditorStatus } from '../kit/editorstatus';

const ROLES = ['bidder', 'seller', 'moderator', 'auditor', 'operator'] as const;

const toDraft = ({ roles }: Account) => byKey(ROLES, (role) => roles.includes(role));

interface RolesFormProps {
  account: Account;
  onSaved: (account: Account) => void;
  /** More buttons. */
  children: ComponentChildren;
}

export function RolesForm({ account, onSaved, children }: RolesFormProps): VNode {
  const editor = useEditor({ record: account, toDraft, load: () => lookUp(account.id) });
  const { draft, shown } = editor;
  const isConfigured = (role: string): boolean => Boolean(shown.configured_roles?.some((one) => one === role));
  const loses = (role: 'operator' | 'seller'): boolean =>
    shown.roles.includes(role) && !draft[role] && !isConfigured(role);
  const save = (): void =>
    editor.save(({ id, etag }) => updateUser(id, { roles: ROLES.filter((role) => draft[role]) }, etag), onSaved);
  const submit = (event: Event): void => {
    event.preventDefault();
    const losesOwnAccess = loses('operator') && account.id === users.bidder.value?.id;
    const warnings = [losesOwnAccess && t('staff.losesOwnAccess'), loses('seller') && t('staff.losesSeller')].filter(
      Boolean,
    );
    if (warnings.length === 0) return save();
    confirmAction({ title: t('staff.removeRoleAsk'), text: warnings.join(' '), yes: t('staff.saveRoles') }, save);
  };
  return (
    <form class="stack" data-testid="roles" onSubmit={submit}>
      <fieldset disabled={!isOperator.value}>
        <legend>{t('staff.roles')}</legend>
        {ROLES.map((role) => (
          <label key={role} class="check">
            <input
              {...checkboxProps(editor, role)}
              value={role}
              {...(isConfigured(role) && { checked: true, disabled: true })}
            />
            {t(`staff.role.${role}`)}
            {isConfigured(role) && <span class="hint">{t('staff.configuredRole')}</span>}
          </label>
        ))}
      </fieldset>
      <EditorStatus editor={editor} labels={byKey(ROLES, (role) => t(`staff.role.${role}`))} />
      {isOperator.value && (
        <p class="lever-row">
          <button type="submit" class="button soft" aria-disabled={editor.isBusy}>
            {t('staff.saveRoles')}
          </button>
          {children}
        </p>
      )}
    </form>
  );
}
