/** What is still to be done for sellers: their pictures and films that aren't ready. Operators have those tried anew that were given up. */
import { useState } from 'preact/hooks';
import { href } from '../core/routes';
import type { Job, Problem } from '../core/types';
import { reason, t, tn, when } from '../i18n';
import { listNames, problemOf } from '../net/api';
import { listMediaJobs, retryMediaJob } from '../net/staff';
import { isOperator } from '../net/session';
import { useLooks } from '../state/looks';
import { findNames } from '../state/names';
import { sellerName } from './log';

const LOOK_MS = 3_000;
/** As many as the API gives at once: what was given up comes first, and makes room when it is seen to. */
const SHOWN = 100;

export function Work() {
  const [page, setPage] = useLooks(LOOK_MS, async (signal) => {
    const found = await listMediaJobs(SHOWN, signal);
    void findNames(found.items.map((job) => job.seller), listNames);
    return found;
  }, []);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const retry = (job: Job) => {
    setProblem(undefined);
    // Until the next look says so.
    const waits: Job = { ...job, work: 'waiting', tries: 0, at_ms: Date.now() };
    if (page) setPage({ ...page, items: page.items.map((one) => (one.id === job.id ? waits : one)) });
    retryMediaJob(job.auction, job.id).catch((caught) => setProblem(problemOf(caught)));
  };
  return (
    <section class="panel" aria-labelledby="staff-work" data-testid="work">
      <h2 id="staff-work">{t('work.title')}</h2>
      {page?.items.length === 0 && <p class="empty small">{t('work.none')}</p>}
      <ul class="plain-list">
        {page?.items.map((job) => <Row key={job.id} job={job} onRetry={() => retry(job)} />)}
      </ul>
      {page?.next && <p class="hint">{t('work.first', { n: SHOWN })}</p>}
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
    </section>
  );
}

function Row({ job, onRetry }: { job: Job; onRetry: () => void }) {
  const stands = t(`work.${job.work as 'waiting'}`, { when: when(job.at_ms) });
  return (
    <li class="mine-row" data-job={job.id} data-work={job.work}>
      <p>{t(`work.${job.kind as 'film'}`)} · <a href={href({ page: 'room', id: job.auction })}>{job.auction}</a></p>
      <p class="faint">{sellerName(job.seller)} · {stands} · {tn('work.tries', job.tries)}{job.why && <> · <code>{job.why}</code></>}</p>
      {isOperator.value && job.work === 'given_up' && (
        <div class="lever-row">
          <button type="button" class="button soft" data-verb="retry" onClick={onRetry}>{t('work.retry')}</button>
        </div>
      )}
    </li>
  );
}
