/** For sellers who send their picture with a program of their own: where to, and a key that opens this auction's stream only. */
import { useEffect, useState } from 'preact/hooks';
import type { Problem } from '../../core/types';
import { reason, t } from '../../i18n';
import { call, Refused } from '../../net/api';
import { ENCODER_PROBLEMS, ENCODER_WARNINGS, type EncoderStatus, pollEncoder } from '../../net/encoder';
import { origin } from '../../net/origins';
import { controlStream } from '../../net/publish/broadcast';
import { useSingleAction } from '../../state/action';
import { ErrorLine } from '../kit/states';

/** The RTMP and SRT fields are present only if the operator runs a gateway. `srt_url` contains the key. */
interface StreamKey {
  url: string;
  token: string;
  rtmp_url?: string;
  rtmp_key?: string;
  srt_url?: string;
}

const OBS_SETTINGS = ['service', 'video', 'keyframes', 'bFrames'] as const;

/** Tells the seller why an external encoder has no video, and which settings to change. Mount it unless this page publishes. */
export function EncoderWarnings({ id }: { id: string }) {
  const [status, setStatus] = useState<EncoderStatus | undefined>(undefined);
  useEffect(
    () =>
      pollEncoder(id, (latest) => {
        // After a failed poll, the warnings stay as they are.
        if (latest) setStatus(latest);
        return latest !== undefined;
      }),
    [id],
  );
  const warnings = [
    ...ENCODER_WARNINGS.filter((known) => status?.warnings.includes(known)),
    ...(status?.codec_unfit_for_hls ? ['codec_unfit_for_hls' as const] : []),
  ];
  const problem = status?.problem && (ENCODER_PROBLEMS.find((known) => known === status.problem) ?? 'other');
  return (
    <>
      {problem && (
        <p class="banner warn" role="alert" data-problem={problem}>
          {t(`studio.problem.${problem}`)}
        </p>
      )}
      {warnings.map((warning) => (
        <p key={warning} class="banner warn" role="alert" data-warning={warning}>
          {t(`studio.warning.${warning}`)}
        </p>
      ))}
      {status?.has_stopped_keys && <StoppedEncoder id={id} />}
    </>
  );
}

function StoppedEncoder({ id }: { id: string }) {
  const { isBusy, problem, run } = useSingleAction();
  return (
    <div class="camera-note" role="status" data-testid="stopped-encoder">
      <p>{t('studio.encoder.stopped')}</p>
      <button
        type="button"
        class="button small soft"
        aria-disabled={isBusy}
        onClick={() => run(() => controlStream(id, 'allow-keys'))}
      >
        {t('studio.encoder.allow')}
      </button>
      <ErrorLine problem={problem} />
    </div>
  );
}

export function Encoder({ id }: { id: string }) {
  const [key, setKey] = useState<StreamKey | undefined>(undefined);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const ask = async () => {
    setProblem(undefined);
    try {
      const answer = await call(`/api/v1/auctions/${encodeURIComponent(id)}/stream-key`, {
        method: 'POST',
        body: {},
        hat: 'seller',
      });
      setKey((await answer.json()) as StreamKey);
    } catch (caught) {
      setProblem(caught instanceof Refused ? caught.problem : { code: 'other', title: '', status: 0 });
    }
  };
  return (
    <details class="disclosure" data-testid="encoder" onToggle={(e) => e.currentTarget.open && !key && void ask()}>
      <summary>{t('studio.encoder')}</summary>
      {key && (
        <div class="stack">
          <Copied id="encoder-url" label={t('studio.encoder.url')} text={new URL(key.url, origin()).href} />
          <Copied id="encoder-key" label={t('studio.encoder.key')} text={key.token} secret />
          {key.rtmp_url && <Copied id="encoder-rtmp-url" label={t('studio.encoder.rtmpUrl')} text={key.rtmp_url} />}
          {key.rtmp_key && (
            <Copied id="encoder-rtmp-key" label={t('studio.encoder.rtmpKey')} text={key.rtmp_key} secret />
          )}
          {key.srt_url && <Copied id="encoder-srt-url" label={t('studio.encoder.srtUrl')} text={key.srt_url} secret />}
          {(key.rtmp_url || key.srt_url) && <p class="hint">{t('studio.encoder.gatewayHint')}</p>}
          <p class="hint">{t('studio.encoder.hint')}</p>
          <div class="field" data-testid="encoder-settings">
            <h3>{t('studio.obs')}</h3>
            {OBS_SETTINGS.map((setting) => (
              <p key={setting} class="hint">
                {t(`studio.obs.${setting}`)}
              </p>
            ))}
          </div>
        </div>
      )}
      {problem && (
        <p class="banner warn" role="alert">
          {reason(problem.code, problem)}
        </p>
      )}
    </details>
  );
}

/** A value to take along. A secret isn't shown: the seller's screen may be on air. */
function Copied({ id, label, text, secret = false }: { id: string; label: string; text: string; secret?: boolean }) {
  const [done, setDone] = useState(false);
  // Browsers have no clipboard for pages that came by plain HTTP: there it is copied by hand, so it has to be seen.
  const canCopy = 'clipboard' in navigator;
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => setDone(true),
      () => setDone(false),
    );
  const field = {
    id,
    readOnly: true,
    value: text,
    onFocus: (e: { currentTarget: HTMLInputElement }) => e.currentTarget.select(),
  };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <div class="row">
        {secret && canCopy ? <input type="password" autocomplete="off" {...field} /> : <input type="text" {...field} />}
        {canCopy && (
          <button
            type="button"
            class="button soft"
            aria-label={`${t('ui.copy')}: ${label}`}
            onClick={() => void copy()}
          >
            {t(done ? 'ui.copied' : 'ui.copy')}
          </button>
        )}
      </div>
    </div>
  );
}
