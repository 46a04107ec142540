import { readSample } from "./samples.ts";
import type { Entry } from "./write-setup.ts";

/** Returns the script and the systemd units of the host whose files are in `directory`. */
export function hostTools(directory: string, number: number): Entry[] {
  function unit(name: string): string {
    return `${readSample(`host/${name}.service`)}\n${readSample("host/sandbox.service")}`
      .replaceAll("HOST_NUMBER", String(number))
      .replaceAll(/("?)HOST_DIRECTORY/g, (_, quote: string) => {
        // systemd expands % everywhere, and reads escapes only in settings that take quotes.
        const path = directory.replaceAll("%", "%%");
        return quote === "" ? path : `"${path.replaceAll('"', '\\"')}`;
      });
  }
  return [
    { path: "host.sh", text: readSample("host/host.sh") },
    { path: "systemd" },
    ...["redis", "sentinel", "authority"].map((name) => ({
      path: `systemd/coatcheck-${name}.service`,
      text: unit(name),
    })),
  ];
}
