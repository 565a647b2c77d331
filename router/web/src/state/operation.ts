/** One cluster operation, from its plan through confirmation to the change being stored. */
import { useEffect, useState } from 'preact/hooks';
import { isCoveredBy, type RegionPolicy } from '../core/cluster';
import { isSame } from '../core/merge';
import {
  type AdminError,
  adminError,
  changeMap,
  type ChangeOptions,
  getOverview,
  type Plan,
  transferLeader,
} from '../net/admin';
import { type Operation, overview } from './cluster';

/** Moves in progress change the map's version many times a second, so a confirmation may need several attempts. */
const CONFIRM_ATTEMPTS = 8;

export type OperationState =
  | { step: 'planning' }
  /** `newPolicy` is set if the region policy that the operation replaces has changed. It is `null` if it was cleared. */
  | { step: 'plan'; plan: Plan; hasChanged?: boolean; newPolicy?: RegionPolicy | null }
  | { step: 'refused'; error: AdminError; wasSent: boolean }
  /** The change is in every map with a version above `base`. */
  | { step: 'stored'; base: number };

/** Whether an operation can plan replica moves, and is therefore complete only when they are. */
export const movesReplicas = ({ kind }: Operation): boolean =>
  !['transfer', 'pause', 'resume_rebalance', 'cancel'].includes(kind);

const replacesPolicy = ({ kind }: Operation): boolean => ['leader_region', 'markets', 'clear_regions'].includes(kind);

async function submit(operation: Operation, options: ChangeOptions): Promise<Plan> {
  if (operation.kind !== 'transfer') return changeMap(operation, options);
  const { shard, to } = operation;
  const from = overview.peek()?.shards.find(({ id }) => id === shard)?.leader ?? null;
  await transferLeader(shard, to, options);
  return { version: -1, moves: [], leaders: [{ shard, from, to }], warnings: [] };
}

/** Stores the change, unless it would now make a move that is not in the reviewed plan, or replace an unseen policy. */
async function store(
  operation: Operation,
  reviewed: Plan,
  shownPolicy: RegionPolicy | null,
  force: string | undefined,
): Promise<OperationState> {
  if (!movesReplicas(operation)) return { step: 'stored', base: (await submit(operation, { force })).version };
  let { version } = reviewed;
  for (let attempt = 1; ; attempt += 1) {
    const policy = replacesPolicy(operation) ? ((await getOverview()).region_policy ?? null) : shownPolicy;
    if (!isSame(policy, shownPolicy))
      return { step: 'plan', plan: await submit(operation, { force, dry_run: true }), newPolicy: policy };
    try {
      return { step: 'stored', base: (await submit(operation, { force, version })).version };
    } catch (caught) {
      if (adminError(caught).refusal.code !== 'stale' || attempt === CONFIRM_ATTEMPTS) throw caught;
    }
    const plan = await submit(operation, { force, dry_run: true });
    // With `force`, a guard rail that now objects shows up only as a warning.
    const hasNewWarning = plan.warnings.some((warning) => !reviewed.warnings.includes(warning));
    if (hasNewWarning || !isCoveredBy(plan.moves, reviewed.moves)) return { step: 'plan', plan, hasChanged: true };
    ({ version } = plan);
  }
}

export interface OperationFlow {
  state: OperationState;
  isBusy: boolean;
  /** `force` is the reason for overriding a guard rail, or empty. */
  plan: (force: string) => void;
  confirm: (reviewed: Plan, force: string, resumeMoves: boolean) => void;
}

export function useOperation(operation: Operation): OperationFlow {
  const [state, setState] = useState<OperationState>({ step: 'planning' });
  const [isBusy, setBusy] = useState(false);
  const [shownPolicy, setShownPolicy] = useState(overview.peek()?.region_policy ?? null);
  const run = (wasSent: boolean, work: () => Promise<OperationState>): void => {
    setBusy(true);
    void work()
      .catch((caught: unknown): OperationState => ({ step: 'refused', error: adminError(caught), wasSent }))
      .then((next) => {
        setState(next);
        setBusy(false);
        return next;
      });
  };
  const plan = (force: string): void =>
    run(false, async () => ({
      step: 'plan',
      plan: await submit(operation, { force: force || undefined, dry_run: true }),
    }));
  const confirm = (reviewed: Plan, force: string, resumeMoves: boolean): void =>
    run(true, async () => {
      const next = await store(operation, reviewed, shownPolicy, force || undefined);
      if (next.step === 'plan' && next.newPolicy !== undefined) setShownPolicy(next.newPolicy);
      if (next.step === 'stored' && resumeMoves) await changeMap({ kind: 'resume_rebalance' });
      return next;
    });
  useEffect(() => plan(''), []);
  return { state, isBusy, plan, confirm };
}
