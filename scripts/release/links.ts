import { posix } from "node:path";

/** The paths that are copied from the repository's root into the root of every package. */
export const MANUAL = ["docs", "CHANGELOG.md"];

const RELATIVE_LINK = /!?\[([^[\]]+)\]\((?!\w+:|#)([^)\s]+)\)/g;

/**
 * Rewrites a document's links so that they work in an installed package. A link to a file that the
 * package lacks points into `baseUrl`; without one it becomes text that names the file.
 *
 * @param name The document's path in the package.
 */
export function relink(
  text: string,
  name: string,
  { workspace, baseUrl }: { readonly workspace: string; readonly baseUrl: string | undefined },
): string {
  const folder = posix.dirname(name);
  return text.replaceAll(RELATIVE_LINK, (link, label: string, to: string) => {
    const target = posix.join(isInManual(name) ? "" : workspace, folder, to);
    if (isInManual(target) || target.startsWith(`${workspace}/`)) {
      const packed = isInManual(target) ? target : posix.relative(workspace, target);
      return link.replace(`](${to})`, `](${posix.relative(folder, packed)})`);
    }
    if (baseUrl !== undefined) return `[${label}](${baseUrl}/${target})`;
    const quotedPath = `\`${target}\``;
    return label === quotedPath
      ? `${quotedPath} in the repository`
      : `${label} (${quotedPath} in the repository)`;
  });
}

function isInManual(path: string): boolean {
  return MANUAL.includes(path.replace(/[/#].*/, ""));
}
