import { posix } from "node:path";

/**
 * Rewrites the links of a document that lead out of its package, since they would be dead once it
 * is installed. They point into `baseUrl`; without one they become text that names the file.
 *
 * @param path The document's path from the repository's root.
 */
export function relink(text: string, path: string, baseUrl: string | undefined): string {
  const [workspace] = path.split("/");
  return text.replaceAll(/\[([^[\]]+)\]\((\.\.\/[^)\s]*)\)/g, (link, label: string, to: string) => {
    const target = posix.join(posix.dirname(path), to);
    if (target.split("/")[0] === workspace) return link;
    return baseUrl === undefined
      ? `${label} (\`${target}\` in the repository)`
      : `[${label}](${baseUrl}/${target})`;
  });
}
