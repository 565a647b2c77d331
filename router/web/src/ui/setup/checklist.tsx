/** The staff's tab for setting up the site: the presets, and what is still missing. */
import type { VNode } from 'preact';
import { isKey, locale, t } from '../../i18n';
import { isOperator } from '../../net/session';
import { getChecklist, type SetupStep } from '../../net/setup';
import { getSiteLinks } from '../../net/social';
import { site } from '../../state/branding';
import { usePaged } from '../../state/paged';
import { PageEnd } from '../kit/states';
import { sectionPath, type SiteSection } from '../site/sections';
import { lacksBasics, opensOnSetup, setOpensOnSetup } from './landing';
import { PresetPanel } from './preset';
import { placeName } from './summary';
import '../../styles/site.css';

const TONES = { done: 'good', review: 'accent', missing: 'warn' };
/** Payments and e-mail have no section, because they are in the nodes' configuration. */
const SECTIONS: Partial<Record<SetupStep['topic'], SiteSection>> = {
  business: 'identity',
  commission: 'general',
  terms: 'documents',
  privacy: 'documents',
  sellers: 'identity',
  returns: 'returns',
  dispatch: 'returns',
  shipping: 'shipping',
  tax: 'tax',
  commission_tax: 'tax',
};

export function SetupTab(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getChecklist(signal)] }));
  const checklist = list.items?.[0];
  if (!checklist) return <PageEnd list={list} />;
  const reload = async (): Promise<void> => {
    const [latest, summary] = await Promise.all([getChecklist(), getSiteLinks()]);
    site.value = summary;
    list.update(() => [latest]);
  };
  const open = checklist.steps.filter(({ status }) => status !== 'done');
  const done = checklist.steps.filter(({ status }) => status === 'done');
  return (
    <div class="setup" data-testid="setup">
      <section class="panel stack" aria-labelledby="setup-title">
        <div class="panel-head">
          <h2 id="setup-title">{t('setup.title')}</h2>
          <p class="muted small" role="status">
            {t('setup.progress', { done: done.length, all: checklist.steps.length })}
          </p>
        </div>
        <ul>
          {[...open, ...done].map((step) => (
            <Step key={step.topic} step={step} />
          ))}
        </ul>
        <p class="hint">{t('setup.disclaimer')}</p>
        {isOperator.value && lacksBasics() && (
          <label class="check">
            <input
              type="checkbox"
              name="landing"
              defaultChecked={opensOnSetup()}
              onChange={(event) => setOpensOnSetup(event.currentTarget.checked)}
            />
            {t('setup.landing')}
          </label>
        )}
      </section>
      {isOperator.value && <PresetPanel checklist={checklist} onApplied={reload} />}
    </div>
  );
}

function fieldName(field: string): string {
  const key = [`setup.field.${field}`, `identity.field.${field}`].find(isKey);
  return key ? t(key) : field;
}

function Step({ step: { topic, status, missing } }: { step: SetupStep }): VNode {
  const section = SECTIONS[topic];
  const title = t(`setup.${topic}`);
  const advice = `setup.${topic}.${status}`;
  const names = missing.map((name) => (topic === 'tax' ? placeName(name) : fieldName(name)));
  if (topic === 'tax') names.sort(new Intl.Collator(locale.value).compare);
  return (
    <li class="setup-step" data-step={topic} data-status={status}>
      <h3>
        {section ? (
          <a class="link" href={sectionPath(section)}>
            {title}
          </a>
        ) : (
          title
        )}
      </h3>
      <span class={`badge ${TONES[status]}`}>{t(`setup.status.${status}`)}</span>
      {isKey(advice) && <p class="muted small">{t(advice)}</p>}
      {names.length > 0 && <p class="small">{t('setup.lacks', { list: names.join(', ') })}</p>}
    </li>
  );
}
