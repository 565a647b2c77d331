/** The dialog of every cluster operation: plan, confirm, live progress, and a guard rail's refusal. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Overview, PlannedMove } from '../../core/cluster';
import { t } from '../../i18n';
import type { AdminError, Plan } from '../../net/admin';
import { closeDialog, nodes, type Operation, pending } from '../../state/cluster';
import { movesReplicas, type OperationFlow, useOperation } from '../../state/operation';
import { Check } from '../icons';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorNote, Meter, nodeName, OperationButton, shardName, Table } from './parts';
import { PendingMoves, ProgressBar, routeOf } from './progress';
import { PolicyFacts } from './regions';

/** The limit of a reason in the cluster map. */
const REASON_MAX = 200;
const STEPS = ['plan', 'running', 'done'] as const;

interface StepProps {
  operation: Operation;
  flow: OperationFlow;
  force: string;
  setForce: (reason: string) => void;
}

function ReasonField({ force, setForce }: Pick<StepProps, 'force' | 'setForce'>): VNode {
  return (
    <label class="field">
      {t('cluster.force.reason')}
      <input
        id="force-reason"
        value={force}
        maxLength={REASON_MAX}
        autocomplete="off"
        onInput={(event) => setForce(event.currentTarget.value)}
      />
    </label>
  );
}

/** Each affected node's number of replicas, before and after. */
function Impact({ moves }: { moves: PlannedMove[] }): VNode {
  const count = (id: number, end: 'from' | 'to'): number =>
    moves.filter((move) => move.shard !== 0 && move[end] === id).length;
  const rows = nodes.value
    .map((node) => ({ node, delta: count(node.id, 'to') - count(node.id, 'from') }))
    .filter(({ delta }) => delta !== 0);
  const most = Math.max(1, ...rows.map(({ node, delta }) => node.replicas + Math.max(0, delta)));
  return (
    <Table
      label={t('cluster.plan.impact')}
      heads={[t('cluster.col.node'), t('cluster.plan.impact'), `#${t('cluster.plan.change')}`]}
    >
      {rows.map(({ node, delta }) => (
        <tr key={node.id}>
          <th scope="row">{nodeName(node.id)}</th>
          <td>
            <span class="ops-rate">
              <Meter share={(node.replicas + delta) / most} />
              {node.replicas} → {node.replicas + delta}
            </span>
          </td>
          <td class="num">
            <span class={`badge ${delta > 0 ? 'good' : 'warn'}`}>{delta > 0 ? `+${delta}` : `−${-delta}`}</span>
          </td>
        </tr>
      ))}
    </Table>
  );
}

function MoveList({ title, moves }: { title: string; moves: PlannedMove[] }): VNode | null {
  if (moves.length === 0) return null;
  return (
    <details class="disclosure" open={moves.length <= 3}>
      <summary>{title}</summary>
      <ul class="ops-plan-list">
        {moves.map((move) => (
          <li key={`${move.shard}/${move.from}/${move.to}`}>
            <strong>{shardName(move.shard)}</strong>
            {routeOf(move)}
          </li>
        ))}
      </ul>
    </details>
  );
}

function PlanStep({ plan, isPaused, ...props }: StepProps & { plan: Plan; isPaused: boolean }): VNode {
  const { operation, flow, force } = props;
  const [resumeMoves, setResumeMoves] = useState(true);
  const [typedId, setTypedId] = useState('');
  const [isForced] = useState(force !== '');
  const isMoving = movesReplicas(operation);
  const isEmpty = plan.moves.length + plan.leaders.length === 0;
  const idToType = operation.kind === 'decommission' ? String(operation.node) : '';
  const submit = (event: Event): void => {
    event.preventDefault();
    flow.confirm(plan, force.trim(), isMoving && isPaused && resumeMoves);
  };
  return (
    <form data-transient class="stack" onSubmit={submit} data-step="plan" data-moves={plan.moves.length}>
      {flow.state.step === 'plan' && flow.state.hasChanged && (
        <p class="banner warn" role="alert">
          {t('cluster.plan.changed')}
        </p>
      )}
      {flow.state.step === 'plan' && flow.state.newPolicy !== undefined && (
        <>
          <p class="banner warn" role="alert">
            {t('cluster.policy.replaced')}
          </p>
          <PolicyFacts policy={flow.state.newPolicy ?? undefined} />
        </>
      )}
      <p class="muted">{t(`cluster.effect.${operation.kind}`)}</p>
      {'survive' in operation && <p class="muted">{t(`cluster.effect.survive.${operation.survive}`)}</p>}
      {plan.warnings.length > 0 && (
        <ul class="banner warn" lang="en">
          {plan.warnings.map((warning) => (
            <li key={warning}>{warning}</li>
          ))}
        </ul>
      )}
      {plan.handover && (
        <p class="banner">
          {t(plan.handover.incomplete ? 'cluster.plan.handoverAtLeast' : 'cluster.plan.handover', {
            media: plan.handover.item_media,
            recordings: plan.handover.recordings,
            chat: plan.handover.chat_records,
          })}
        </p>
      )}
      {isMoving && isEmpty && (
        <p class="banner">{t(operation.kind === 'rebalance' ? 'cluster.plan.balanced' : 'cluster.plan.nothing')}</p>
      )}
      {isMoving && plan.moves.length > 0 && <Impact moves={plan.moves} />}
      {(isMoving || operation.kind === 'transfer') && !isEmpty && (
        <div>
          <MoveList title={t('cluster.plan.moves', { n: plan.moves.length })} moves={plan.moves} />
          <MoveList title={t('cluster.plan.leaders', { n: plan.leaders.length })} moves={plan.leaders} />
          {isMoving && !isForced && (
            <details class="disclosure" onToggle={(event) => event.currentTarget.open || props.setForce('')}>
              <summary data-testid="hurry">{t('cluster.force.hurry')}</summary>
              <div class="stack">
                <p class="hint">{t('cluster.force.hurryHint')}</p>
                <ReasonField {...props} />
              </div>
            </details>
          )}
        </div>
      )}
      {isMoving && isPaused && (
        <label class="check">
          <input
            type="checkbox"
            checked={resumeMoves}
            onChange={(event) => setResumeMoves(event.currentTarget.checked)}
          />
          {t('cluster.plan.resume')}
        </label>
      )}
      {idToType && (
        <label class="field">
          {t('cluster.plan.typeId', { id: idToType })}
          <input
            id="confirm-id"
            inputMode="numeric"
            autocomplete="off"
            value={typedId}
            onInput={(event) => setTypedId(event.currentTarget.value)}
          />
        </label>
      )}
      <div class="dialog-actions">
        <button type="button" class="button soft" onClick={closeDialog}>
          {t('ui.close')}
        </button>
        <GuardedButton
          meaning={plan}
          type="submit"
          class={idToType || isForced ? 'button danger' : 'button'}
          data-testid="confirm"
          disabled={flow.isBusy || typedId.trim() !== idToType}
        >
          {t(`cluster.action.${operation.kind}`)}
        </GuardedButton>
      </div>
    </form>
  );
}

function RefusedStep({ error, wasSent, ...props }: StepProps & { error: AdminError; wasSent: boolean }): VNode {
  const { flow, force } = props;
  const canForce = error.refusal.may_be_forced;
  const submit = (event: Event): void => {
    event.preventDefault();
    flow.plan(force.trim());
  };
  return (
    <form data-transient class="stack" onSubmit={submit} data-step="refused">
      <ErrorNote error={error} />
      {wasSent && [0, 504].includes(error.status) && <p class="muted">{t('cluster.refusal.unknown')}</p>}
      {canForce && (
        <>
          <p class="muted">{t('cluster.force.hint')}</p>
          <ReasonField {...props} />
        </>
      )}
      <div class="dialog-actions">
        <button type="button" class="button soft" data-testid="close-operation" onClick={closeDialog}>
          {t('ui.close')}
        </button>
        <GuardedButton type="submit" class="button outline" data-testid="replan" disabled={flow.isBusy}>
          {t(force.trim() ? 'cluster.force.review' : 'cluster.plan.again')}
        </GuardedButton>
      </div>
    </form>
  );
}

function RunningStep({ overview }: { overview: Overview }): VNode {
  return (
    <div class="stack" data-step="running">
      {pending.value.length > 0 ? (
        <>
          <ProgressBar />
          <PendingMoves overview={overview} limit={6} />
        </>
      ) : (
        <p class="loading">
          <span class="spinner" aria-hidden="true" />
          {t('ui.loading')}
        </p>
      )}
      <p class="hint">{t('cluster.progress.background')}</p>
      <div class="dialog-actions">
        <OperationButton look="soft risky" operation={{ kind: 'cancel' }}>
          {t('cluster.action.cancel')}
        </OperationButton>
        <a class="button" href="/cluster" data-testid="close-operation" onClick={closeDialog}>
          {t('cluster.progress.watch')}
        </a>
      </div>
    </div>
  );
}

function DoneStep({ operation }: { operation: Operation }): VNode {
  return (
    <div class="stack" data-step="done">
      <p class="ops-done" role="status">
        <span>
          <Check />
        </span>
        {t(
          operation.kind === 'decommission'
            ? 'cluster.done.decommission'
            : movesReplicas(operation)
              ? 'cluster.done.moves'
              : 'cluster.done',
        )}
      </p>
      <button type="button" class="button" data-testid="close-operation" onClick={closeDialog}>
        {t('ui.close')}
      </button>
    </div>
  );
}

function titleOf(operation: Operation): string {
  if (operation.kind === 'markets') return t('cluster.title.markets', { regions: operation.regions.join(', ') });
  const { kind, ...subject } = operation;
  return t(kind === 'cancel' && 'shard' in subject ? 'cluster.title.cancelOne' : `cluster.title.${kind}`, subject);
}

export function OperationDialog({ operation, overview }: { operation: Operation; overview: Overview }): VNode {
  const flow = useOperation(operation);
  const [force, setForce] = useState('');
  const { state } = flow;
  const props = { operation, flow, force, setForce };
  const isDone =
    state.step === 'stored' &&
    overview.version > state.base &&
    (!movesReplicas(operation) || pending.value.length === 0);
  const step = state.step === 'stored' ? (isDone ? 'done' : 'running') : 'plan';
  return (
    <Dialog title={titleOf(operation)} onClose={closeDialog} class="ops ops-dialog" testId="operation">
      <ol class="ops-stepper">
        {STEPS.map((one) => (
          <li key={one} aria-current={one === step ? 'step' : undefined}>
            {t(`cluster.stage.${one}`)}
          </li>
        ))}
      </ol>
      {state.step === 'planning' && (
        <p class="loading" role="status">
          <span class="spinner" aria-hidden="true" />
          {t('cluster.plan.loading')}
        </p>
      )}
      {state.step === 'plan' && <PlanStep {...props} plan={state.plan} isPaused={overview.paused} />}
      {state.step === 'refused' && <RefusedStep {...props} error={state.error} wasSent={state.wasSent} />}
      {step === 'running' && <RunningStep overview={overview} />}
      {step === 'done' && <DoneStep operation={operation} />}
    </Dialog>
  );
}
