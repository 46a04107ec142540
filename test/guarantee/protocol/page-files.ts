import { readdirSync } from "node:fs";
import { join } from "node:path";

/** The folder of the pages. */
const PAGES = join(import.meta.dirname, "scenarios");

/** One page's file. */
interface PageFile {
  /** The path under `pages/`, which documents cite. */
  readonly name: string;
  readonly path: string;
}

/** Lists the pages by their path in that folder. */
export function pageFiles(): readonly PageFile[] {
  return readdirSync(PAGES, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".txt"))
    .sort()
    .map((name) => ({ name, path: join(PAGES, name) }));
}
