import { symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { expect, it } from "vitest";
import { parseAllDocuments, stringify } from "yaml";

import { deployment } from "../../kit/deployment/vitest.ts";
import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import { filesUnder } from "../../kit/docs/files.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { manualValues, type Resource } from "./chart.ts";
import { outputOf } from "./output.ts";
import { helm } from "./programs.ts";

/** Runs the manual's commands that check the rendered files, after an edit of its values. */
async function checkRendered(edit: (values: string) => string): Promise<string> {
  const folder = deployment.folder();
  writeFileSync(join(folder, "values.yaml"), edit(stringify(manualValues())));
  for (const name of ["deploy", "node_modules"]) symlinkSync(ROOT + name, join(folder, name));
  const node = `"${process.execPath}" --conditions=@coatcheck/source`;
  const script = [
    `cd "${folder}"; PATH="${dirname(helm())}:$PATH"`,
    `coatcheck() { ${node} "${ROOT}server/src/cli/coatcheck.ts" "$@"; }`,
    docsCodeBlock("kubernetes.md", "config check"),
  ];
  const env = { KUBECONFIG: "/dev/null", COATCHECK_TARGET: `127.0.0.1:${await freePort()}` };
  return await outputOf(startProcess("bash", ["-ec", script.join("\n")], { env }));
}

it("accepts the manual's rendered files", async () => {
  expect(await checkRendered(String)).toMatch(/callers +3\n.*edge\.rendered\.yaml is valid/s);
});

it.each([
  ["dns_names:", "dns_name:", /coatcheck\.rendered\.yaml.*dns_name/s],
  ["user: {}", "user: { min_all: 2 }", /coatcheck-edge\.rendered\.yaml.*min_all/s],
])("finds a key that Helm accepts, with %s changed to %s", async (from, to, message) => {
  await expect(checkRendered((values) => values.replace(from, to))).rejects.toThrow(message);
});

it("names the namespace in every kubectl and helm command", () => {
  const commands = filesUnder("docs", ".md")
    .filter(({ path }) => path.includes("/kubernetes"))
    .flatMap(({ text }) => text.match(/(?<=^|`)(?:kubectl|helm) [\w-]+ [^`\n]+/gm) ?? []);

  expect(commands.filter((command) => !/^\w+ -n auth /.test(command))).toEqual([
    "kubectl create namespace auth",
  ]);
});

it("shows the Issuer and a caller's certificate that the manual's values name", () => {
  const documents = parseAllDocuments(docsCodeBlock("kubernetes.md", "kind: Issuer"));
  const [, , issuer, caller] = documents.map((document) => document.toJS() as Resource);

  expect(manualValues()).toMatchObject({
    certManager: { issuerRef: { name: issuer?.metadata.name } },
    authority: { config: { callers: [{ dns_names: caller?.spec.dnsNames }, {}] } },
  });
});
