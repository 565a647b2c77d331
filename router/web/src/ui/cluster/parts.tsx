/** Small pieces that the console's views share. */
import type { ComponentChildren, VNode } from 'preact';
import { useId } from 'preact/hooks';
import type { Load, NodeStatus, ShardHealth } from '../../core/cluster';
import { isKey, locale, t } from '../../i18n';
import type { AdminError } from '../../net/admin';
import { canChange, openDialog, openOperation, type Operation } from '../../state/cluster';
import { Copy } from '../icons';
import { copyText } from '../kit/share';
import { toast } from '../kit/toast';
import { translateReport } from './wording';

export const formatNumber = (value: number): string =>
  value.toLocaleString(locale.value, { maximumFractionDigits: value < 10 ? 1 : 0 });
export const formatDate = (unixMs: number): string =>
  new Date(unixMs).toLocaleString(locale.value, { dateStyle: 'medium', timeStyle: 'medium' });
export const nodeName = (id: number | null): string => (id === null ? '–' : t('cluster.node', { id }));
export const shardName = (id: number): string => (id === 0 ? t('cluster.metaShard') : t('cluster.shard', { id }));

const TONES: Record<NodeStatus | ShardHealth, string> = {
  up: 'good',
  healthy: 'good',
  draining: 'warn',
  drained: 'warn',
  leaving: 'warn',
  degraded: 'warn',
  down: 'bad',
  lost: 'bad',
  unavailable: 'bad',
  removed: '',
};

export const StatusBadge = ({ status }: { status: NodeStatus | ShardHealth }): VNode => (
  <span class={`badge ${TONES[status]}`}>{t(`cluster.status.${status}`)}</span>
);
export const StatusDot = ({ status }: { status: NodeStatus | ShardHealth }): VNode => (
  <span class={`ops-dot ${TONES[status]}`} aria-hidden="true" />
);

export const NodeLink = ({ id }: { id: number }): VNode => (
  <button type="button" class="link" onClick={() => openDialog('node', id)}>
    {nodeName(id)}
  </button>
);
export const ShardLink = ({ id }: { id: number }): VNode => (
  <button type="button" class="link" onClick={() => openDialog('shard', id)}>
    {shardName(id)}
  </button>
);

/** Opens an operation's plan. Hidden from callers who cannot change the cluster. */
export function OperationButton({
  operation,
  look = 'soft small',
  children,
}: {
  operation: Operation;
  look?: string;
  children: ComponentChildren;
}): VNode | null {
  return canChange.value ? (
    <button
      type="button"
      class={`button ${look}`}
      data-action={operation.kind}
      onClick={() => openOperation(operation)}
    >
      {children}
    </button>
  ) : null;
}

export function Section({
  title,
  hint,
  tools,
  children,
}: {
  title: string;
  hint?: string;
  tools?: ComponentChildren;
  children: ComponentChildren;
}): VNode {
  const id = useId();
  return (
    <section class="panel ops-section" aria-labelledby={id}>
      <div class="panel-head">
        <div>
          <h2 id={id}>{title}</h2>
          {hint && <p class="hint">{hint}</p>}
        </div>
        {tools}
      </div>
      {children}
    </section>
  );
}

/** A heading that starts with `#` is a numeric column, and an empty one holds buttons. */
export function Table({
  label,
  heads,
  children,
}: {
  label: string;
  heads: string[];
  children: ComponentChildren;
}): VNode {
  return (
    <div class="table-scroll" tabIndex={0} role="group" aria-label={label}>
      <table class="table ops-table">
        <thead>
          <tr>
            {heads.map((head) => (
              <th key={head} scope="col" class={head.startsWith('#') ? 'num' : ''}>
                {head.replace('#', '') || <span class="quiet">{t('cluster.actions')}</span>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

export const Meter = ({ share, tone = '' }: { share: number; tone?: string }): VNode => (
  <span class={`ops-meter ${tone}`} aria-hidden="true">
    <span style={{ width: `${Math.min(1, share) * 100}%` }} />
  </span>
);

export function LoadMeter({ load }: { load: Load | null }): VNode {
  if (!load) return <span class="faint">–</span>;
  const share = load.used / load.capacity;
  return (
    <span class="ops-load">
      <span>
        {formatNumber(load.used)} <span class="faint">/ {formatNumber(load.capacity)}</span>
      </span>
      <Meter share={share} tone={share > 0.85 ? 'warn' : ''} />
    </span>
  );
}

/** Text from a node, in the reader's language if it is known. The tooltip has the original, which the logs have too. */
export function NodeText({ text }: { text: string }): VNode {
  const translated = translateReport(text);
  return translated ? <span title={text}>{translated}</span> : <span lang="en">{text}</span>;
}

/** Explains a failure in plain words, followed by the server's own message. */
export function ErrorNote({ error }: { error: AdminError }): VNode {
  const key = `cluster.refusal.${error.refusal.code}`;
  return (
    <div
      class={`banner ${error.refusal.may_be_forced ? 'warn' : 'bad'} ops-note`}
      role="alert"
      data-code={error.refusal.code}
    >
      <p>{t(isKey(key) ? key : 'cluster.refusal.other')}</p>
      {error.message && <code lang="en">{error.message}</code>}
    </div>
  );
}

export function CopyBox({ text, testId }: { text: string; testId?: string }): VNode {
  const copy = async (): Promise<void> => toast(t((await copyText(text)) ? 'cluster.copied' : 'cluster.copyFailed'));
  return (
    <div class="ops-copy">
      <code lang="en" data-testid={testId}>
        {text}
      </code>
      <button type="button" class="icon-button" aria-label={t('cluster.copy')} onClick={() => void copy()}>
        <Copy />
      </button>
    </div>
  );
}
