import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { keyedConfiguration } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";

it("keeps attributes encrypted in the archive, and decrypts them only with their key (S-58)", async () => {
  const archivePath = join(deployment.folder(), "ended.jsonl");
  const file = deployment.configurationFile(
    keyedConfiguration(deployment, { ids: ["one"], write: "one" }),
  );
  const authority = await deployment.startAuthority({ configurationPath: file.path, archivePath });
  await authority.api.create({ attributes: new Map([["diagnosis", "hay fever"]]) });
  await authority.api.revokeSubject();
  const line = await eventually(() => {
    const text = existsSync(archivePath) ? readFileSync(archivePath, "utf8") : "";
    return text.endsWith("\n") && text;
  });
  const decrypt = ["archive", "decrypt", file.path];

  const opened = await runCli(decrypt, {}, line);
  const resaved = await runCli(decrypt, {}, `\ufeff${line.trim()}\r\n\r\n`);
  const wide = await runCli(decrypt, {}, Buffer.from(`\ufeff${line}`, "utf16le"));
  const unmarked = await runCli(decrypt, {}, Buffer.from(line, "utf16le"));
  const endless = await runCli(decrypt, {}, `${line}${"[".repeat(1024 * 1024 + 1)}`);
  file.write(keyedConfiguration(deployment, { ids: ["two"] }));
  const closed = await runCli(decrypt, {}, line);

  const { encrypted } = JSON.parse(line) as { readonly encrypted: string };
  expect(line + Buffer.from(encrypted, "base64").toString()).not.toMatch(/diagnosis|hay fever/);
  expect(JSON.parse(opened.stdout)).toMatchObject({
    subject: "alice",
    attributes: { diagnosis: "hay fever" },
  });
  expect(resaved).toEqual(opened);
  expect(wide).toEqual(opened);
  expect(unmarked).toMatchObject({ code: 2, stdout: "" });
  expect(unmarked.stderr).toMatch(/standard input: .* byte-order mark does: save it as UTF-8/);
  expect(endless).toMatchObject({ code: 2, stdout: opened.stdout });
  expect(endless.stderr).toContain("line 2 is longer than 1048576 characters");
  expect(closed).toMatchObject({ code: 1, stdout: line });
  expect(closed.stderr).toContain(
    "Could not decrypt 1 of 1 lines, which were printed unchanged. The first is line 1.",
  );
});
