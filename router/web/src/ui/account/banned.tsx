/** Tells a user who has signed in why their account is banned, and lets them download or delete its data. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { client } from '../../net/client';
import { elsewhere, origin } from '../../net/origins';
import { dataToken } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { Confirm, Dialog } from '../kit/dialog';
import { saveFile } from '../kit/forms';
import { ErrorLine } from '../kit/states';
import { Ways as SignInOptions } from '../signin';

const { ask } = client({ base: origin, token: () => dataToken.peek(), unreachable: elsewhere });
const close = (): void => void (dataToken.value = undefined);

async function download(): Promise<void> {
  const data = await ask('get', '/api/v1/me/export', { ms: 300_000 });
  saveFile('rushroom-account.json', new Blob([JSON.stringify(data, null, 2)], { type: 'application/json' }));
}

function DataActions({ onErased }: { onErased: () => void }): VNode {
  const { isBusy, problem, run } = useSingleAction();
  const [isAsking, setAsking] = useState(false);
  const erase = () => {
    setAsking(false);
    run(() => ask('delete', '/api/v1/me', {}).then(onErased));
  };
  if (problem?.status === 401) {
    return (
      <>
        <p role="alert">{t('signin.failed.ended')}</p>
        <SignInOptions />
      </>
    );
  }
  return (
    <>
      <div class="lever-row">
        <button
          type="button"
          class="button soft"
          data-testid="export"
          aria-disabled={isBusy}
          onClick={() => run(download)}
        >
          {t('me.export')}
        </button>
        <button
          type="button"
          class="button ghost-danger"
          data-testid="erase"
          disabled={isBusy}
          onClick={() => setAsking(true)}
        >
          {t('me.erase')}
        </button>
      </div>
      {problem?.status === 409 ? (
        <p class="banner warn" role="alert">
          {t('banned.eraseRefused')}
        </p>
      ) : (
        <ErrorLine problem={problem} />
      )}
      {isAsking && (
        <Confirm
          title={t('me.eraseAsk')}
          text={t('me.eraseText')}
          yes={t('me.erase')}
          danger
          onYes={erase}
          onNo={() => setAsking(false)}
        />
      )}
    </>
  );
}

function BanReason(): VNode {
  const { problem, run } = useSingleAction();
  const [reason, setReason] = useState<string | null>();
  useEffect(() => run(async () => setReason((await ask('get', '/api/v1/me', {})).blocked)), []);
  if (!reason) return <ErrorLine problem={problem} />;
  return (
    <p class="banner warn" data-testid="ban-reason">
      {t('banned.reason', { reason })}
    </p>
  );
}

export function BannedDialog(): VNode {
  const [isErased, setErased] = useState(false);
  return (
    <Dialog title={t('banned.title')} onClose={close} testId="banned-dialog">
      <p class="muted" role="status">
        {t(isErased ? 'banned.erased' : 'banned.text')}
      </p>
      {!isErased && <BanReason />}
      {!isErased && <DataActions onErased={() => setErased(true)} />}
    </Dialog>
  );
}
