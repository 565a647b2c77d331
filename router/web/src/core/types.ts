/**
 * The objects of the edge's protocol by the names that the page uses. Their shapes are the server's own: `openapi.ts` is generated from the
 * description that the server gives of itself (`npm run types`).
 */
import type { components } from './openapi';

type Schemas = components['schemas'];

export type Auction = Schemas['Auction'];
export type AuctionCard = Schemas['AuctionCard'];
export type Phase = Auction['phase'];
export type Outcome = NonNullable<Auction['outcome']>;
export type Rush = Schemas['Rush'];
export type SoftClose = Schemas['SoftClose'];
export type AuctionEvent = Schemas['Event'];
export type Verdict = Schemas['Verdict'];
/** Some are the page's own: nobody answered. */
export type Problem = Omit<Schemas['Problem'], 'type' | 'ko'> & Partial<Schemas['Problem']>;

/** What a refusal's code means. */
export type ProblemCode = Schemas['ProblemCode'];

export type Recording = Schemas['Recording'];
export type RecordingList = Schemas['RecordingList'];
export type Receipt = Schemas['Receipt'];
/** A recording, or the clip of a sale: addresses are paths at the node that was asked. */
export type Tape = Pick<Recording, 'stream' | 'playlist' | 'file' | 'duration_ms' | 'codecs'>;

/** `bid`: no line, but a bid told among them. */
export type ChatLine = Schemas['Chat'] & { bid?: AuctionEvent; currency?: string };
/** What all viewers felt so far. */
export const FEELINGS = ['heart', 'clap', 'fire', 'wow'] as const;
export type Feeling = (typeof FEELINGS)[number];
export type Felt = Record<Feeling, number>;

export type User = Schemas['User'];
export type House = Schemas['ChatSettings'];
/** A picture or a film of an item. */
export type Good = Schemas['ItemMedia'];
/** The work that makes one fit to be shown. */
export type Job = Schemas['Job'];
export type Bidder = Schemas['Bidder'];
export type Mine = Schemas['MyAuction'];
export type Account = Schemas['Account'];

/** What the server sends over the WebSocket. */
export type ServerMessage = Schemas['ServerFrame'];

export type ClockMessage = Extract<ServerMessage, { t: 'clock' }>;
