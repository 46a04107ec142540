// Writes the directory setup/ with `coatcheck init`, and adds the programs of programs.ts to it.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseEnv } from "node:util";

import { parseDocument } from "yaml";

import { PROGRAMS, TENANT } from "./programs.ts";

export const COATCHECK = "node_modules/.bin/coatcheck";

/** `initFlags` apply only if there is no setup yet. */
export function writeSetup(initFlags: readonly string[]): void {
  if (!existsSync("setup")) {
    const flags = ["--tenant", TENANT, "--ports", "7443", "--redis-tls", ...initFlags];
    execFileSync(COATCHECK, ["init", "setup", ...flags]);
  }
  // The files of init have absolute paths, so a copy would run on the original's data and callers.
  const { COATCHECK_CONFIG } = parseEnv(readFileSync("setup/authority-1.env", "utf8"));
  if (COATCHECK_CONFIG !== resolve("setup/coatcheck.yaml")) {
    throw new Error("setup/ was written for another folder. Delete it to get new keys and data");
  }
  const { COATCHECK_TARGET = "" } = parseEnv(readFileSync("setup/operator.env", "utf8"));
  const callers: object[] = [
    { name: "operator", roles: ["admin"], tenants: "*", dns_names: ["operator.coatcheck.test"] },
  ];
  for (const [name, { roles, tenants }] of Object.entries(PROGRAMS)) {
    // The authority knows the caller by the first name, and the program's clients check the second.
    const identity = `${name}.coatcheck.test`;
    const hosts = ["--host", identity, "--host", "localhost"];
    // The suffix avoids the client certificates of init, such as orders.pem.
    const file = `${name}-service`;
    if (!existsSync(`setup/certificates/${file}.pem`)) {
      execFileSync(COATCHECK, ["certificates", "issue", file, "setup", ...hosts]);
    }
    callers.push({ name, roles, tenants, dns_names: [identity] });
    writeFileSync(
      `setup/${name}.env`,
      `COATCHECK_TARGET=${COATCHECK_TARGET}
COATCHECK_CA=setup/certificates/ca.pem
COATCHECK_CERT=setup/certificates/${file}.pem
COATCHECK_CERT_KEY=setup/secrets/${file}.key
OTEL_SERVICE_NAME=${name}
NODE_ENV=production
`,
    );
  }
  const configuration = parseDocument(readFileSync("setup/coatcheck.yaml", "utf8"));
  configuration.set("callers", configuration.createNode(callers, { aliasDuplicateObjects: false }));
  writeFileSync("setup/coatcheck.yaml", configuration.toString());
}
