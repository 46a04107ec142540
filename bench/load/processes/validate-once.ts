// Imports the SDK, validates the token in TOKEN as the caller in the environment, and prints its subject.

import { createSessionClient } from "@coatcheck/client";

const { COATCHECK_TARGET = "", COATCHECK_CA = "", TOKEN = "" } = process.env;
const { COATCHECK_CERT = "", COATCHECK_CERT_KEY = "" } = process.env;

const client = createSessionClient({
  target: COATCHECK_TARGET,
  tenantId: "acme",
  clientName: "orders",
  credentials: {
    rootCertificatesFile: COATCHECK_CA,
    certificateChainFile: COATCHECK_CERT,
    privateKeyFile: COATCHECK_CERT_KEY,
  },
  // The first call includes the TLS handshake, which can be slow on a busy machine.
  deadlineMs: 10_000,
});
const result = await client.validate(TOKEN);
console.log(result.kind === "valid" ? result.session.subject : result.kind);
await client.close();
