// The floor for validate-once.ts: the same validation through the generated gRPC client.

import { readFileSync } from "node:fs";

import { omitIpServerName, SessionServiceClient, ValidateSessionRequest } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";

const { COATCHECK_TARGET = "", TOKEN = "" } = process.env;
const [ca, key, cert] = ["CA", "CERT_KEY", "CERT"].map((name) =>
  readFileSync(process.env[`COATCHECK_${name}`] ?? ""),
);

const tls = omitIpServerName(credentials.createSsl(ca, key, cert));
const client = new SessionServiceClient(COATCHECK_TARGET, tls);
const request = ValidateSessionRequest.create({ tenantId: "acme", token: TOKEN });
client.validateSession(request, (error, response) => {
  console.log(error?.message ?? response.session?.subject);
  client.close();
});
