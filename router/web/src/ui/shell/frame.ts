/** The header and the footer, as one chunk. A room shows neither, so it does not load them. */
export { Footer } from './footer';
export { Header } from './header';
