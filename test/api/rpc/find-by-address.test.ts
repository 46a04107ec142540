import type { FindSessionsRequest } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

const { api } = await suiteDeployment().startAuthority();
const tenantId = `addresses-${crypto.randomUUID()}`;

/** Each list has notations of one address. */
const V4 = [
  ...["203.0.113.7", "::ffff:203.0.113.7", "::FFFF:CB00:7107", "0:0:0:0:0:ffff:203.0.113.7"],
  ...[" 203.0.113.7 ", "203.0.113.7:51234", "[::ffff:203.0.113.7]"],
];
const V6 = [
  ...["2001:db8::7", "2001:DB8:0:0:0:0:0:7", "2001:0db8::0007", "2001:db8::7%br-0"],
  ...["[2001:db8::7]", "[2001:db8::7]:443"],
];
const OTHER_V4 = ["203.0.113.77", "203.0.113.128", "203.0.114.7"];
const OTHER_V6 = ["2001:db8::7:443", "2001:db9::7", "::203.0.113.7"];
const NO_ADDRESSES = ["unknown", "N/A", "unix:/run/app.sock", "203.0.113.007", "203.0.113"];

for (const [index, ipAddress] of [V4, V6, OTHER_V4, OTHER_V6, NO_ADDRESSES, ""].flat().entries()) {
  const device = { id: "", name: "203.0.113.7", ipAddress, userAgent: "" };
  await api.create({ tenantId, subject: `user-${index}`, device });
}

/** Returns the stored addresses of the matches. */
async function find(request: Partial<FindSessionsRequest>): Promise<Set<unknown>> {
  const addresses = new Set();
  let pageToken = "";
  do {
    const page = await api.find({ tenantId, ...request, pageToken });
    for (const { device } of page.sessions) addresses.add(device?.ipAddress);
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  return addresses;
}

describe("FindSessions by address", () => {
  it.for<[string, string[]]>([
    ...[V4, V6].flatMap((all) => all.map((one): [string, string[]] => [one, all])),
    ...NO_ADDRESSES.map((text): [string, string[]] => [text, [text]]),
    ["203.0.113.0/24", [...V4, "203.0.113.77", "203.0.113.128"]],
    [" 203.0.113.99/25 ", [...V4, "203.0.113.77"]],
    ["::ffff:203.0.113.0/121", [...V4, "203.0.113.77"]],
    ["203.0.113.7/32", V4],
    ["0.0.0.0/0", [...V4, ...OTHER_V4]],
    ["2001:DB8::/32", [...V6, "2001:db8::7:443"]],
    ["[2001:db8::]/31", [...V6, "2001:db8::7:443", "2001:db9::7"]],
    ["2001:db8::7/128", V6],
    ["::/0", [...V4, ...V6, ...OTHER_V4, ...OTHER_V6]],
    ["198.51.100.0/24", []],
    [" ", []],
  ])("finds %j", async ([ipAddress, expected]) => {
    expect(await find({ ipAddress })).toEqual(new Set(expected));
  });

  it.for([
    ...["203.0.113.0/33", "2001:db8::/129", "203.0.113.0/", "203.0.113.0/-1", "203.0.113.0/2x"],
    ...["203.0.113.0/24/8", "203.0.113.0/255.255.255.0", "203.0.113/24", "203.0.113.256/24"],
    ...["2001:db8/32", "/24", "203.0.113.*", "2001:db8:*", "203.0.113.1 - 203.0.113.9"],
  ])("rejects the malformed range %j", async (ipAddress) => {
    expect(await failure(api.find({ tenantId, ipAddress }))).toMatchObject({
      code: "INVALID_ARGUMENT",
      metadata: { field: "ip_address" },
    });
  });

  it("scans as far for a page of one session as for a full page", async () => {
    const crowded = { tenantId: `${tenantId}-crowd`, subject: "ada" };
    await Promise.all(Array.from({ length: 40 }, () => api.create(crowded)));

    expect(await api.find({ ...crowded, ipAddress: "::1", pageSize: 1 })).toMatchObject({
      nextPageToken: "",
      addressParsed: true,
    });
  });
});
