/** What auctions and shows have in common: a join on the page's socket, with its chat, reactions and viewer count. */
import { computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { BUSY_PATIENCE_MS, busyDelayMs } from '../core/backoff';
import { type Feed, newFeed } from '../core/feed';
import { freshId, learnName } from '../core/names';
import * as outbox from '../core/outbox';
import type { Feeling, Problem, ServerMessage } from '../core/types';
import type { DelayMeter } from '../net/delay';
import { origin } from '../net/origins';
import { holdReload } from '../net/release';
import { type Hat, session } from '../net/session';
import { connect, type Connection, type Link, type Subscriber } from '../net/socket';
import { hearNames } from './names';

/** Delay before a refused join is retried. A draft may open, and a shard may finish its election. */
const REJOIN_MS = 1_500;

/** The `ended` frame, and the edge whose paths it has. */
export type Ended = Extract<ServerMessage, { t: 'ended' }> & { edge: string };

export abstract class Channel {
  readonly feed: Signal<Feed>;
  readonly connection: Connection;
  readonly me = computed(() => session(this.hat).value?.user);
  readonly missing = signal(false);
  /** Chat messages that the edge has not yet confirmed. */
  readonly outbox = signal<outbox.Outbox>([]);
  /** The newest chat message that the edge refused. */
  readonly refusedLine = signal<{ text: string; problem: Problem } | undefined>(undefined);
  /** Counts the draining nodes that sent us elsewhere since we joined. */
  readonly moves: ReadonlySignal<number>;
  readonly ended = signal<Ended | undefined>(undefined);
  /** The connection's state, or that of a join which an overloaded edge has refused. */
  readonly link = computed(
    (): Link => (this.connection.link.value === 'open' && this.#refusedJoin.value?.link) || this.connection.link.value,
  );
  /** Set while a video is mounted. */
  readonly meter = signal<DelayMeter | undefined>(undefined);
  abstract readonly seller: ReadonlySignal<string | undefined>;
  abstract readonly isOver: ReadonlySignal<boolean>;
  #subscriber: Subscriber;
  #rejoin = 0;
  #refusedJoin = signal<{ since: number; link: 'busy' | 'stopped' } | undefined>(undefined);
  #outboxTimer = 0;
  /** The user whose messages are in the outbox. */
  #sender: string | undefined;
  #chatEpoch: number | undefined;
  #allowReload = holdReload(() => this.outbox.peek().length > 0 || this.holdsReload());

  constructor(
    readonly id: string,
    readonly hat: Hat,
  ) {
    this.feed = signal(newFeed(id));
    this.#subscriber = {
      opened: () => {
        this.opened();
        this.#sendLines(outbox.resend(this.outbox.peek(), performance.now()));
      },
      closed: () => {
        window.clearTimeout(this.#rejoin);
        this.#refusedJoin.value = undefined;
        this.closed();
      },
      message: (message) => this.#receive(message),
      isUrgent: () => outbox.pending(this.outbox.peek()).length > 0 || this.isUrgent(),
      hasStake: () => this.hasStake(),
      hasPriority: () => hat === 'seller' || this.hasPriority(),
      crowd: () => this.feed.peek().viewers,
    };
    this.connection = connect(hat, this.#subscriber);
    this.connection.hold(`room/${id}`);
    const movesBefore = this.connection.moves.peek();
    this.moves = computed(() => this.connection.moves.value - movesBefore);
  }

  protected abstract join(): void;
  protected abstract receive(message: ServerMessage): void;
  protected abstract hasPriority(): boolean;
  /** Whether an outdated page must not reload now. */
  protected abstract holdsReload(): boolean;

  protected opened(): void {
    this.join();
  }

  protected closed(): void {}

  protected isUrgent(): boolean {
    return false;
  }

  protected hasStake(): boolean {
    return false;
  }

  protected joinRefused(problem: Problem): void {
    if (problem.code === 'not_found') this.missing.value = true;
    this.#joinAfter(REJOIN_MS * (0.75 + Math.random() / 2));
  }

  #joinAfter(delayMs: number): void {
    window.clearTimeout(this.#rejoin);
    this.#rejoin = window.setTimeout(() => this.connection.isOpen && this.join(), delayMs);
  }

  #joinShed(problem: Problem): void {
    const since = this.#refusedJoin.peek()?.since ?? performance.now();
    const isPatient = performance.now() - since < BUSY_PATIENCE_MS;
    this.#refusedJoin.value = { since, link: isPatient ? 'busy' : 'stopped' };
    if (isPatient) this.#joinAfter(busyDelayMs(problem, Math.random()));
  }

  end(): void {
    this.#allowReload();
    window.clearTimeout(this.#rejoin);
    window.clearTimeout(this.#outboxTimer);
    if (this.connection.drop(`room/${this.id}`)) this.connection.send({ t: 'leave', a: this.id });
    this.connection.release(this.#subscriber);
  }

  react(kind: Feeling): void {
    if (this.connection.isGreeted) this.connection.send({ t: 'react', a: this.id, kind });
  }

  /** Sends a chat message. With the `id` of a failed one, sends that again. */
  say(text: string, id = freshId()): void {
    const isSameSender = this.#sender === this.me.peek()?.id;
    this.#sender = this.me.peek()?.id;
    this.refusedLine.value = undefined;
    this.#sendLines(outbox.add(isSameSender ? this.outbox.peek() : [], id, text, performance.now()));
  }

  discardLine(id: string): void {
    if (this.outbox.peek().some((line) => line.id === id)) this.#sendLines(outbox.remove(this.outbox.peek(), id));
  }

  /** Replaces the outbox, sends what is due, and waits for the next deadline. */
  #sendLines(lines: outbox.Outbox): void {
    if (lines.length === 0 && this.outbox.peek().length === 0) return;
    // One user's message must never go out as another's.
    const next = outbox.due(
      this.#sender === this.me.peek()?.id ? lines : [],
      performance.now(),
      this.connection.isOpen,
    );
    this.outbox.value = next.outbox;
    for (const { id, text } of next.send) this.connection.send({ t: 'chat', a: this.id, id, text });
    window.clearTimeout(this.#outboxTimer);
    if (next.wakeAt !== undefined)
      this.#outboxTimer = window.setTimeout(
        () => this.#sendLines(this.outbox.peek()),
        Math.ceil(next.wakeAt - performance.now()),
      );
  }

  #lineRefused(id: string, problem: Problem): void {
    const line = this.outbox.peek().find((one) => one.id === id);
    if (!line) return;
    const kept = outbox.refuse(this.outbox.peek(), id, problem, performance.now(), Math.random());
    this.#sendLines(kept ?? outbox.remove(this.outbox.peek(), id));
    if (!kept) this.refusedLine.value = { text: line.text, problem };
  }

  #chatReceived({ a, chat }: Extract<ServerMessage, { t: 'chat' }>): void {
    if (chat.name) learnName(chat.from, chat.name);
    this.discardLine(chat.id);
    if (a !== this.id) return;
    // The previous leader may have taken the unconfirmed messages with it.
    if (chat.chat_epoch !== (this.#chatEpoch ?? chat.chat_epoch))
      this.#sendLines(outbox.resend(this.outbox.peek(), performance.now()));
    this.#chatEpoch = chat.chat_epoch;
  }

  #receive(message: ServerMessage): void {
    this.meter.peek()?.message(message);
    const isOurs = 'a' in message && message.a === this.id;
    if (message.t === 'names') hearNames(message.names);
    else if (message.t === 'chat') this.#chatReceived(message);
    else if (message.t === 'posted') this.discardLine(message.id);
    else if (message.t === 'ended' && isOurs) this.ended.value = { ...message, edge: origin() };
    else if (message.t === 'problem' && message.id) this.#lineRefused(message.id, message.problem);
    else if (message.t === 'problem' && isOurs && message.problem.code === 'busy') this.#joinShed(message.problem);
    else if (message.t === 'problem' && isOurs) this.joinRefused(message.problem);
    else if (isOurs && ['snap', 'resumed', 'show'].includes(message.t)) this.#refusedJoin.value = undefined;
    this.receive(message);
  }
}
