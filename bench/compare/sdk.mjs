import { createSessionClient } from "@coatcheck/client";

/* A client as in docs/quickstart.md, with the variables of a caller from `coatcheck init`. */

const { env } = process;

export const sessions = createSessionClient({
  target: env.COATCHECK_TARGET,
  credentials: {
    rootCertificatesFile: env.COATCHECK_CA,
    certificateChainFile: env.COATCHECK_CERT,
    privateKeyFile: env.COATCHECK_CERT_KEY,
  },
  tenantId: "acme",
  clientName: "shop",
  ...(env.DEADLINE_MS && { deadlineMs: Number(env.DEADLINE_MS) }),
});
