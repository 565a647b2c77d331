/** Puts an item up again that nobody has: the form for a new auction begins with what the old one was. */
import { useState } from 'preact/hooks';
import type { Problem } from '../core/types';
import { reason, t } from '../i18n';
import { problemOf } from '../net/api';
import { getOwnAuction } from '../net/listings';
import { again } from '../state/again';
import { navigate } from '../state/navigation';

export function Again({ id }: { id: string }) {
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const put = async () => {
    setProblem(undefined);
    try {
      again.value = await getOwnAuction(id);
    } catch (caught) {
      return setProblem(problemOf(caught));
    }
    navigate('/studio?new=listing');
  };
  return (
    <>
      <button type="button" class="button soft" data-testid="again" onClick={() => void put()}>{t('studio.again')}</button>
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
    </>
  );
}
