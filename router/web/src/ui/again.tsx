/** Puts an item up again that nobody has: the form for a new auction begins with what the old one was. */
import { useState } from 'preact/hooks';
import type { Auction, Problem } from '../core/types';
import { reason, t } from '../i18n';
import { getAuction, problemOf } from '../net/api';
import { again } from '../state/again';
import { navigate } from '../state/navigation';

/** `known`: as a page has it already, should the node not answer. */
export function Again({ id, known }: { id: string; known?: Auction }) {
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const put = async () => {
    setProblem(undefined);
    try {
      // As it is now: while it ran its reserve was secret.
      again.value = await getAuction(id, 'seller');
    } catch (caught) {
      if (!known) return setProblem(problemOf(caught));
      again.value = known;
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
