/** The part of Papa Parse that we use. Its published types would add Node's globals to the whole app. */
declare module 'papaparse' {
  interface Config {
    delimiter: string;
    newline: '\n';
    preview?: number;
  }
  interface Result {
    data: string[][];
    errors: { type: string; row?: number }[];
  }
  const Papa: { parse: (text: string, config: Config) => Result };
  export default Papa;
}
