/** The carriers that the shipping form suggests, and their tracking pages. A seller may name any other, which gets no link. */

/** `names` starts with the suggested one. The tracking number is appended to `url`. */
interface Carrier {
  names: [string, ...string[]];
  url: string;
}

const KOREAN: Carrier[] = [
  {
    names: ['CJ대한통운', '대한통운', 'CJ', 'CJ택배', 'CJ Logistics'],
    url: 'https://trace.cjlogistics.com/next/tracking.html?wblNo=',
  },
  {
    names: ['우체국택배', '우체국', 'Korea Post'],
    url: 'https://service.epost.go.kr/trace.RetrieveDomRigiTraceList.comm?sid1=',
  },
  {
    names: ['한진택배', '한진', 'Hanjin'],
    url: 'https://www.hanjin.com/kor/CMS/DeliveryMgr/WaybillResult.do?mCode=MN038&schLang=KR&wblnumText2=',
  },
  {
    names: ['롯데택배', '롯데', '롯데글로벌로지스', 'Lotte'],
    url: 'https://www.lotteglogis.com/home/reservation/tracking/linkView?InvNo=',
  },
  { names: ['로젠택배', '로젠', 'Logen'], url: 'https://www.ilogen.com/web/personal/trace/' },
];
const INTERNATIONAL: Carrier[] = [
  { names: ['USPS'], url: 'https://tools.usps.com/go/TrackConfirmAction?tLabels=' },
  { names: ['UPS'], url: 'https://www.ups.com/track?tracknum=' },
  { names: ['FedEx'], url: 'https://www.fedex.com/fedextrack/?trknbr=' },
  { names: ['DHL', 'DHL Express'], url: 'https://www.dhl.com/en/express/tracking.html?AWB=' },
];

const compact = (text: string): string => text.normalize('NFKC').replace(/[\s-]/g, '').toUpperCase();

/** EMS has no link, because each country's post tracks it. */
export const suggestedCarriers = (country: string | undefined): string[] =>
  country === 'KR' ? KOREAN.map(({ names }) => names[0]) : [...INTERNATIONAL.map(({ names }) => names[0]), 'EMS'];

const findCarrier = (text: string): Carrier | undefined =>
  [...KOREAN, ...INTERNATIONAL].find(({ names }) => names.some((name) => compact(name) === compact(text)));

/** The usual name of a known carrier, or else the seller's own text. */
export const carrierName = (text: string): string => findCarrier(text)?.names[0] ?? text.trim();

/** Both arguments are the seller's text, so neither can choose the host or the path. */
export function trackingUrl(carrier: string, trackingNumber: string): string | undefined {
  const known = findCarrier(carrier);
  const number = compact(trackingNumber);
  return known && /^[A-Z0-9]+$/.test(number) ? known.url + number : undefined;
}
