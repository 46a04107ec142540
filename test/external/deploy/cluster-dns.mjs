// Preloaded into the chart's processes. It resolves the headless Service, and no other name, so
// that the edge verifies the authority's certificate against its real target.

import dns from "node:dns";
import process from "node:process";

dns.promises.lookup = async (name) => {
  if (name !== "coatcheck-headless.auth.svc.cluster.local") throw new Error(`Unknown name ${name}`);
  return process.env.HEADLESS_IPS.split(",").map((address) => ({ address, family: 4 }));
};
