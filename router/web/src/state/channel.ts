/** What auctions and shows have in common: a join on the page's socket, with its chat, reactions and viewer count. */
import { computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { type Feed, newFeed } from '../core/feed';
import { freshId, learnName } from '../core/names';
import type { Feeling, Problem, ServerMessage } from '../core/types';
import type { DelayMeter } from '../net/delay';
import { type Hat, session } from '../net/session';
import { connect, type Connection, type Subscriber } from '../net/socket';
import { hearNames } from './names';

/** Delay before a refused join is retried. A draft may open, and a shard may finish its election. */
const REJOIN_MS = 1_500;
/** Unconfirmed chat messages that are kept for a reconnect. The edge accepts this many at once. */
export const OUTBOX_MAX = 10;

export interface OutgoingLine {
  id: string;
  text: string;
}

export abstract class Channel {
  readonly feed: Signal<Feed>;
  readonly connection: Connection;
  readonly me = computed(() => session(this.hat).value?.user);
  readonly missing = signal(false);
  /** Chat messages that the edge has not yet confirmed. */
  readonly outbox = signal<readonly OutgoingLine[]>([]);
  /** The newest chat message that the edge refused. */
  readonly refusedLine = signal<{ text: string; problem: Problem } | undefined>(undefined);
  /** Counts the draining nodes that sent us elsewhere since we joined. */
  readonly moves: ReadonlySignal<number>;
  /** Set while a video is mounted. */
  readonly meter = signal<DelayMeter | undefined>(undefined);
  abstract readonly seller: ReadonlySignal<string | undefined>;
  abstract readonly isOver: ReadonlySignal<boolean>;
  #subscriber: Subscriber;
  #rejoin = 0;

  constructor(
    readonly id: string,
    readonly hat: Hat,
  ) {
    this.feed = signal(newFeed(id));
    this.#subscriber = {
      opened: () => {
        this.opened();
        // The edge deduplicates messages by id.
        for (const line of this.outbox.peek()) this.connection.send({ t: 'chat', a: id, ...line });
      },
      closed: () => {
        window.clearTimeout(this.#rejoin);
        this.closed();
      },
      message: (message) => this.#receive(message),
      isUrgent: () => this.outbox.peek().length > 0 || this.isUrgent(),
      // The seller and bidders reconnect first.
      crowd: () => (hat === 'seller' || this.hasPriority() ? 0 : this.feed.peek().viewers),
    };
    this.connection = connect(hat, this.#subscriber);
    this.connection.hold(`room/${id}`);
    const movesBefore = this.connection.moves.peek();
    this.moves = computed(() => this.connection.moves.value - movesBefore);
  }

  protected abstract join(): void;
  protected abstract receive(message: ServerMessage): void;
  protected abstract hasPriority(): boolean;

  protected opened(): void {
    this.join();
  }

  protected closed(): void {}

  protected isUrgent(): boolean {
    return false;
  }

  protected joinRefused(problem: Problem): void {
    if (problem.code === 'not_found') this.missing.value = true;
    window.clearTimeout(this.#rejoin);
    this.#rejoin = window.setTimeout(
      () => this.connection.isOpen && this.join(),
      REJOIN_MS * (0.75 + Math.random() / 2),
    );
  }

  end(): void {
    window.clearTimeout(this.#rejoin);
    if (this.connection.drop(`room/${this.id}`)) this.connection.send({ t: 'leave', a: this.id });
    this.connection.release(this.#subscriber);
  }

  react(kind: Feeling): void {
    if (this.connection.hears('react')) this.connection.send({ t: 'react', a: this.id, kind });
  }

  say(text: string): void {
    const line = { id: freshId(), text };
    this.refusedLine.value = undefined;
    this.outbox.value = [...this.outbox.peek(), line];
    this.connection.send({ t: 'chat', a: this.id, ...line });
  }

  #settleLine(id: string): OutgoingLine | undefined {
    const line = this.outbox.peek().find((one) => one.id === id);
    if (line) this.outbox.value = this.outbox.peek().filter((one) => one !== line);
    return line;
  }

  #receive(message: ServerMessage): void {
    this.meter.peek()?.message(message);
    if (message.t === 'names') hearNames(message.names);
    if (message.t === 'chat') {
      learnName(message.chat.from, message.chat.name);
      this.#settleLine(message.chat.id);
    } else if (message.t === 'problem' && message.id) {
      const line = this.#settleLine(message.id);
      if (line) this.refusedLine.value = { text: line.text, problem: message.problem };
    } else if (message.t === 'problem' && message.a === this.id) {
      this.joinRefused(message.problem);
    }
    this.receive(message);
  }
}
