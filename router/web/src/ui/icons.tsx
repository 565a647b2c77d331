/** Small drawings, decorative all of them: what they mean is always said in words beside them. */
import { site } from '../state/branding';
import { BrandLogo } from './site/brandlogo';

const box = { viewBox: '0 0 24 24', fill: 'none', stroke: 'currentColor', 'stroke-width': 2, 'stroke-linecap': 'round', 'stroke-linejoin': 'round', 'aria-hidden': true, class: 'icon' } as const;

export const Brand = () => site.value.logo_url ? <BrandLogo url={site.value.logo_url} /> : (
  <svg viewBox="0 0 32 32" class="brand-mark" aria-hidden="true">
    <rect width="32" height="32" rx="10" fill="var(--brand)" />
    <path d="M18.5 5 8.5 18h6.2l-1.2 9 10-13h-6.2z" fill="#fff" stroke="#fff" stroke-width="1.2" stroke-linejoin="round" />
  </svg>
);
export const Sound = ({ on }: { on: boolean }) => (
  <svg {...box}>
    <path d="M4 9v6h4l5 4V5L8 9z" />
    {on ? <path d="M16.5 8.5a5 5 0 0 1 0 7M19 6a8.5 8.5 0 0 1 0 12" /> : <path d="m17 9 5 6m0-6-5 6" />}
  </svg>
);
export const Full = () => <svg {...box}><path d="M4 9V4h5M20 9V4h-5M4 15v5h5M20 15v5h-5" /></svg>;
export const Gauge = () => <svg {...box}><path d="M4 18a9 9 0 1 1 16 0M12 14l4-5" /></svg>;
export const Eye = () => <svg {...box}><path d="M2 12s4-7 10-7 10 7 10 7-4 7-10 7S2 12 2 12z" /><circle cx="12" cy="12" r="3" /></svg>;
export const Camera = () => <svg {...box}><rect x="2" y="6" width="13" height="12" rx="2" /><path d="m15 11 7-4v10l-7-4z" /></svg>;
export const Screen = () => <svg {...box}><rect x="2" y="4" width="20" height="13" rx="2" /><path d="M8 21h8m-4-4v4" /></svg>;
export const Card = () => <svg {...box}><rect x="3" y="3" width="18" height="18" rx="2" /><path d="M3 9h18M9 3v6M15 3v6M8 15h8" /></svg>;
export const CreditCard = () => <svg {...box}><rect x="2" y="5" width="20" height="14" rx="2" /><path d="M2 10h20M6 15h4" /></svg>;
export const Check = () => <svg {...box}><path d="m4 12 5 6L20 6" /></svg>;
export const Up = () => <svg {...box}><path d="M12 19V5m-6 6 6-6 6 6" /></svg>;
export const Hold = () => <svg {...box}><path d="M12 3v18M5 7l14 10M19 7 5 17" /></svg>;
export const Back = () => <svg {...box}><path d="M15 5l-7 7 7 7" /></svg>;
export const Clock = () => <svg {...box}><circle cx="12" cy="12" r="9" /><path d="M12 7v5l3 2" /></svg>;
export const Gavel = () => <svg {...box}><path d="m14 4 6 6M11 7l6 6M12.5 5.5l6 6M13 10l-8 8 2 2 8-8M13 21h8" /></svg>;
export const Close = () => <svg {...box}><path d="M6 6l12 12M18 6 6 18" /></svg>;
export const Plus = () => <svg {...box}><path d="M12 5v14M5 12h14" /></svg>;
export const Forward = () => <svg {...box}><path d="m9 5 7 7-7 7" /></svg>;
export const Down = () => <svg {...box}><path d="M12 5v14m-6-6 6 6 6-6" /></svg>;
export const Search = () => <svg {...box}><circle cx="11" cy="11" r="7" /><path d="m16.5 16.5 4.5 4.5" /></svg>;
export const Home = () => <svg {...box}><path d="M4 10.5 12 4l8 6.5V20h-5.5v-6h-5v6H4z" /></svg>;
export const Person = () => <svg {...box}><circle cx="12" cy="8" r="4" /><path d="M4 21a8 7 0 0 1 16 0" /></svg>;
export const Bag = () => <svg {...box}><path d="M5 8h14l1 13H4zM9 11V7a3 3 0 0 1 6 0v4" /></svg>;
export const Tag = () => <svg {...box}><path d="M3 3h8l10 10-8 8L3 11zM7.5 7.5h.01" /></svg>;
export const Box = () => <svg {...box}><path d="m12 3 8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9" /></svg>;
export const Truck = () => <svg {...box}><path d="M5 17H2V6h12v11H9M14 9h4l4 4v4h-2M14 17h2" /><circle cx="7" cy="17" r="2" /><circle cx="18" cy="17" r="2" /></svg>;
export const Share = () => <svg {...box}><path d="M12 15V3M8 7l4-4 4 4M5 12v8h14v-8" /></svg>;
export const Flag = () => <svg {...box}><path d="M5 21V4h13l-2.5 4.5L18 13H5" /></svg>;
export const Bell = () => <svg {...box}><path d="M4 17c1.5-1.5 2-3 2-7a6 6 0 0 1 12 0c0 4 .5 5.5 2 7zM10 21h4" /></svg>;
export const Bookmark = () => <svg {...box}><path d="M6 3h12v18l-6-4.5L6 21z" /></svg>;
export const More = () => <svg {...box}><circle cx="5" cy="12" r="1" /><circle cx="12" cy="12" r="1" /><circle cx="19" cy="12" r="1" /></svg>;
export const Star = () => <svg {...box}><path d="m12 3 2.8 5.8 6.2.9-4.5 4.4 1.1 6.3-5.6-3-5.6 3 1.1-6.3L3 9.7l6.2-.9z" /></svg>;
export const Send = () => <svg {...box}><path d="M21 3 10 14M21 3l-6 18-5-7-7-5z" /></svg>;
export const List = () => <svg {...box}><path d="M9 6h12M9 12h12M9 18h12M4 6h.01M4 12h.01M4 18h.01" /></svg>;
export const Info = () => <svg {...box}><circle cx="12" cy="12" r="9" /><path d="M12 11v5M12 8h.01" /></svg>;
export const Warning = () => <svg {...box}><path d="M12 3 2 20h20zM12 10v4M12 17h.01" /></svg>;
export const Bolt = () => <svg {...box}><path d="M14 2 5 14h6l-1 8 9-12h-6z" /></svg>;
export const Trophy = () => <svg {...box}><path d="M7 4h10v6a5 5 0 0 1-10 0zM7 6H3c0 4 2 5 4 5M17 6h4c0 4-2 5-4 5M12 15v5M8 20h8" /></svg>;
export const Play = () => <svg {...box}><path d="M7 4v16l13-8z" /></svg>;
export const Pause = () => <svg {...box}><path d="M8 5v14M16 5v14" /></svg>;
export const Flip = () => <svg {...box}><path d="M4 11a8 8 0 0 1 14-4l2 2M20 4v5h-5M20 13a8 8 0 0 1-14 4l-2-2M4 20v-5h5" /></svg>;
export const Photo = () => <svg {...box}><rect x="3" y="4" width="18" height="16" rx="3" /><circle cx="9" cy="10" r="1.5" /><path d="m5 20 10-8 6 5" /></svg>;
export const Trash = () => <svg {...box}><path d="M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13" /></svg>;
export const Edit = () => <svg {...box}><path d="M4 20v-4L16 4l4 4L8 20z" /></svg>;
export const Copy = () => <svg {...box}><rect x="9" y="9" width="12" height="12" rx="2" /><path d="M5 15H3V3h12v2" /></svg>;
export const Download = () => <svg {...box}><path d="M12 3v12m-5-5 5 5 5-5M4 20h16" /></svg>;
export const Sliders = () => <svg {...box}><path d="M4 7h9m4 0h3M4 17h3m4 0h9" /><circle cx="15" cy="7" r="2" /><circle cx="9" cy="17" r="2" /></svg>;
export const Shield = () => <svg {...box}><path d="m12 3 8 3v6c0 4-3 7.5-8 9-5-1.5-8-5-8-9V6z" /></svg>;
export const Server = () => <svg {...box}><rect x="3" y="4" width="18" height="7" rx="2" /><rect x="3" y="13" width="18" height="7" rx="2" /><path d="M7 7.5h.01M7 16.5h.01" /></svg>;
export const Calendar = () => <svg {...box}><rect x="3" y="5" width="18" height="16" rx="3" /><path d="M3 10h18M8 3v4M16 3v4" /></svg>;
export const Sun = () => <svg {...box}><circle cx="12" cy="12" r="4" /><path d="M12 2v2M12 20v2M2 12h2M20 12h2M5 5l1.4 1.4M17.6 17.6 19 19M5 19l1.4-1.4M17.6 6.4 19 5" /></svg>;
export const Moon = () => <svg {...box}><path d="M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10z" /></svg>;
export const Exit = () => <svg {...box}><path d="M10 4H4v16h6M10 12h11m-4-4 4 4-4 4" /></svg>;
export const Mic = ({ on }: { on: boolean }) => <svg {...box}><rect x="9" y="3" width="6" height="11" rx="3" /><path d="M5 11a7 7 0 0 0 14 0M12 18v3" />{!on && <path d="m3 3 18 18" />}</svg>;
