/** Chooses a preset, shows what it would change, and applies it. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { lang, locale, t } from '../../i18n';
import { postPreset, type PresetChange, type SetupChecklist } from '../../net/setup';
import { useSingleAction } from '../../state/action';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';
import { describeSettings, placeName, TOPICS } from './summary';

interface PanelProps {
  checklist: SetupChecklist;
  onApplied: () => Promise<void>;
}

export function PresetPanel({ checklist, onApplied }: PanelProps): VNode {
  const [choice, setChoice] = useState({ preset: checklist.preset ?? '', country: checklist.country ?? null });
  const countries = checklist.presets.find(({ id }) => id === choice.preset)?.countries ?? [];
  const country = countries.length === 1 ? countries[0] : choice.country;
  const options = countries.map((code) => ({ code, name: placeName(code) }));
  options.sort((one, other) => one.name.localeCompare(other.name, locale.value));
  return (
    <form
      class="panel stack"
      aria-labelledby="setup-preset"
      data-testid="presets"
      data-transient
      onSubmit={(event) => event.preventDefault()}
    >
      <h2 id="setup-preset">{t('setup.preset')}</h2>
      <p class="muted">{t('setup.preset.text')}</p>
      <fieldset class="field">
        <legend class="quiet">{t('setup.preset')}</legend>
        {checklist.presets.map(({ id, name, name_ko, countries: offered }) => (
          <label key={id} class="choice">
            <input
              type="radio"
              name="preset"
              value={id}
              disabled={offered.length === 0}
              checked={id === choice.preset}
              onChange={() => setChoice({ preset: id, country: null })}
            />
            <span class="site-choice">
              {lang.value === 'ko' ? name_ko : name}
              {offered.length === 0 && <span class="hint">{t('setup.preset.unavailable')}</span>}
            </span>
            {id === checklist.preset && <span class="badge good">{t('setup.applied')}</span>}
          </label>
        ))}
      </fieldset>
      {options.length > 1 && (
        <label class="field">
          {t('setup.country')}
          <select
            name="country"
            value={choice.country ?? ''}
            onChange={(event) => setChoice({ ...choice, country: event.currentTarget.value })}
          >
            <option value="" disabled>
              {t('setup.country.choose')}
            </option>
            {options.map(({ code, name }) => (
              <option key={code} value={code}>
                {name}
              </option>
            ))}
          </select>
        </label>
      )}
      {country && (
        <Preview key={JSON.stringify(choice)} preset={choice.preset} country={country} onApplied={onApplied} />
      )}
    </form>
  );
}

interface PreviewProps extends Pick<PanelProps, 'onApplied'> {
  preset: string;
  country: string;
}

function Preview({ onApplied, ...choice }: PreviewProps): VNode {
  const [change, setChange] = useState<PresetChange | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const preview = (): void => run(async () => setChange(await postPreset({ ...choice, dry_run: true })));
  const apply = (revision: number): void =>
    run(async () => {
      // After a failure the preview may be outdated.
      await postPreset({ ...choice, dry_run: false, revision }).finally(() => setChange(undefined));
      toast(t('ui.saved'));
      await onApplied();
    });
  return (
    <>
      <p>
        <button type="button" class="button soft" data-action="preview" aria-disabled={isBusy} onClick={preview}>
          {t('setup.preview')}
        </button>
      </p>
      {change && <Changes change={change} />}
      {change && (
        <p>
          <GuardedButton class="button" data-action="apply" onClick={() => apply(change.revision)}>
            {t('setup.apply')}
          </GuardedButton>
        </p>
      )}
      <ErrorLine problem={problem} />
      {problem?.detail && (
        <p class="hint" lang="en">
          {problem.detail}
        </p>
      )}
    </>
  );
}

function Changes({ change }: { change: PresetChange }): VNode {
  const before = describeSettings(change.before);
  const after = describeSettings(change.after);
  return (
    <div class="stack" data-testid="preset-preview">
      <dl>
        {TOPICS.map((topic) => {
          const replaced = before[topic].filter((line) => line && !after[topic].includes(line));
          return (
            <div key={topic} class="setup-change">
              <dt>{t(`setup.${topic}`)}</dt>
              {after[topic].filter(Boolean).map((line) => (
                <dd key={line}>{line}</dd>
              ))}
              {replaced.length > 0 && <dd class="hint">{t('setup.replaces', { list: replaced.join(' · ') })}</dd>}
            </div>
          );
        })}
      </dl>
      {change.after.sellers?.grace_days === 0 && <p class="banner warn">{t('setup.pausesSellers')}</p>}
      <p class="hint">{t('returns.rules.text')}</p>
    </div>
  );
}
