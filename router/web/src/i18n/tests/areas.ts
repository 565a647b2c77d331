import { AREA_TABLES, type Lang } from '..';

/** Every area's table in one language. */
export function areaTables(lang: Lang): Promise<Record<string, string>[]> {
  const files = Object.entries(AREA_TABLES).filter(([path]) => path.startsWith(`./${lang}/`));
  return Promise.all(
    files.map(async ([path, load]) => {
      const table = (await load())[path.slice(`./${lang}/`.length, -'.ts'.length)];
      if (!table) throw new Error(`${path} exports no table with its own name`);
      return table;
    }),
  );
}
