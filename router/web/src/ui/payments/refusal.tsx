/** An error line that gives the cause of a refusal about money, and what to do next. */
import type { VNode } from 'preact';
import type { Problem } from '../../core/types';
import { isKey, money, t } from '../../i18n';
import { ErrorLine } from '../kit/states';

export function MoneyError({ problem, currency }: { problem: Problem | undefined; currency: string }): VNode {
  // Without a response the money may have moved, and entering it anew would move it twice.
  if (problem?.code === 'timeout' || (problem?.code === 'unavailable' && problem.status === 0))
    return <ErrorLine text={t('order.outcomeUnknown')} />;
  const text = `moneyRefusal.${problem?.cause}`;
  if (!problem || !isKey(text)) return <ErrorLine problem={problem} />;
  return <ErrorLine text={t(text, { amount: money(problem.limit ?? 0, currency) })} />;
}
